//! Stories with real processes and real faults, and the checkers that judge what clients saw.
//!
//! A story (`tests/cluster.rs`) starts a cluster ([`dev_cluster`]), runs clients against it
//! ([`workload`]), joins nodes ([`newcomer`]), injects faults ([`dev_cluster`], [`proxy`],
//! [`bad_disk`], [`ext4`], [`quirks`]) and passes what the clients saw ([`history`]) to the
//! checkers ([`checker`], [`revocation`], [`receipts`]). The harness knows nothing of the service's internals: it
//! sees processes, sockets and answers, as a client does.

#![forbid(unsafe_code)]

pub mod bad_disk;
pub mod checker;
pub mod containers;
pub mod dev_cluster;
pub mod ext4;
pub mod history;
pub mod hosts;
pub mod isolated;
pub mod issuer;
pub mod kube;
mod machine;
pub mod memory;
pub mod newcomer;
pub mod program;
pub mod proxy;
pub mod quirks;
pub mod random;
pub mod receipts;
pub mod requirements;
pub mod revocation;
pub mod surface;
pub mod terminal;
mod tools;
pub mod tours;
pub mod workload;
