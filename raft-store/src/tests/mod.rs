//! Tests of whole replicas, with the log and sled on a real disk and peers on the loopback
//! interface.

mod backup;
mod cluster;
pub(crate) mod commands;
mod disk_budget;
mod faulty;
mod formats;
mod golden_rpcs;
mod in_memory;
mod liveness;
mod messages;
mod pipelining;
mod promises;
mod recovery;
mod released;
mod restarts;
mod scrub;
mod seed;
mod state_store;
mod suite;
mod sweeps;
mod test_cluster;
mod transfer;
