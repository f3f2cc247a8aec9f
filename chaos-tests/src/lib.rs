//! The harness for end-to-end tests with real processes and faults, and checkers for what clients
//! observed.
//!
//! A test (`tests/cluster.rs`) starts a cluster ([`dev_cluster`]), runs clients against it
//! ([`workload`]), adds nodes, injects faults ([`proxy`], [`bad_disk`], [`ext4`], [`quirks`]) and
//! passes the recorded [`history`] to the checkers ([`checker`], [`revocation`], [`checks`]). The
//! harness treats the server as a black box: it sees only processes, sockets and responses.

#![forbid(unsafe_code)]

pub mod bad_disk;
pub mod checks;
pub mod containers;
pub mod dev_cluster;
pub mod ext4;
pub mod history;
pub mod hosts;
pub mod isolated;
pub mod issuer;
pub mod joining_node;
pub mod kube;
mod machine;
pub mod memory;
pub mod program;
pub mod proxy;
pub mod quirks;
pub mod random;
pub mod report;
pub mod requirements;
pub mod run;
pub mod scenario;
pub mod surface;
pub mod terminal;
mod tools;
pub mod tours;
pub mod units;
pub mod workload;
