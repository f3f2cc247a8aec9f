//! Fault injection tests: crashes, partitions, failing disks and power loss.

pub(crate) mod bad_disk;
pub(crate) mod failover;
pub(crate) mod full_disk;
pub(crate) mod high_latency;
pub(crate) mod kills;
pub(crate) mod lost_state;
pub(crate) mod outage;
pub(crate) mod partition;
pub(crate) mod paused_leader;
pub(crate) mod power;
pub(crate) mod voter_down;
pub(crate) mod zones;
