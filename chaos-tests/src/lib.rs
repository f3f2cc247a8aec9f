//! The chaos tool, and the harness for end-to-end tests with real processes.
//!
//! The tool [`run`]s a [`scenario`]: a [`workload`] records a [`history`] while faults are injected
//! ([`proxy`], [`bad_disk`], [`ext4`], [`quirks`]), and the [`checks`] turn that history into a
//! [`report`]. The end-to-end tests in `tests/cluster.rs` control a [`dev_cluster`] directly. Both
//! treat the server as a black box: they see only processes, files, sockets and responses.

#![forbid(unsafe_code)]

pub mod acme;
pub mod aws;
pub mod bad_disk;
pub mod bucket;
pub mod checks;
pub mod collector;
pub mod containers;
pub mod cpu_quota;
pub mod dev_cluster;
mod embedded_token;
pub mod ext4;
pub mod greedy;
pub mod history;
pub mod hosts;
pub mod isolated;
pub mod issuer;
pub mod joining_node;
pub mod kmip;
pub mod kube;
mod machine;
pub mod memory;
pub mod metrics;
pub mod program;
pub mod proxy;
pub mod quirks;
pub mod random;
pub mod report;
pub mod requirements;
pub mod run;
pub mod scenario;
pub mod surface;
mod sync;
pub mod terminal;
pub mod tools;
pub mod tours;
pub mod units;
pub mod workload;
