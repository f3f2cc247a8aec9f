//! The configuration of a replica.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use model_types::{ClusterId, Lineage, NodeId};
use wal::{Files, RealFiles};

use crate::disk_budget::{DiskSpace, FreeSpace};

#[derive(Clone, Debug)]
pub struct Config {
    /// No other replica uses this directory.
    pub dir: PathBuf,
    /// A directory on another disk for the audit files. Replicas may share it.
    pub audit_disk: Option<PathBuf>,
    pub node: NodeId,
    pub cluster: ClusterId,
    /// Keys the digest of the state.
    pub lineage: Lineage,
    pub heartbeat: Duration,
    /// A follower starts an election when it has not heard from a leader for `election_max` (the
    /// leader's lease) plus a random time between these two.
    pub election_min: Duration,
    pub election_max: Duration,
    /// Size of one file of the log.
    pub segment_bytes: u64,
    /// A snapshot is due when the log since the last one, or the size of sled, exceeds both this
    /// and half the size of the last snapshot; when the log is at rest, an eighth of that limit.
    pub snapshot_log_bytes: u64,
    /// sled has been observed to use twice as much.
    pub sled_cache_bytes: u64,
    /// With less free space than this, only changes that may use the reserve are accepted; with
    /// less than half of it, none. At least four times `segment_bytes`, so that the log can always
    /// continue.
    pub reserve_bytes: u64,
    /// Reports the free space.
    pub space: Arc<dyn FreeSpace>,
    /// The newest format of the state that this replica reads. It stops at a newer one.
    pub format_max: u16,
    /// How often snapshots and purges are considered and metrics are published.
    pub housekeeping: Duration,
    /// How long one pass over all records and snapshots takes, in search of damage.
    pub scrub_interval: Duration,
    /// How long the log is idle before its tail marker is moved to its end.
    pub log_idle_mark: Duration,
    /// The disk, except for the files that sled opens itself.
    pub files: Arc<dyn Files>,
}

impl Config {
    pub fn audit_dir(&self) -> PathBuf {
        let own = |disk: &PathBuf| disk.join(format!("{}-{}", self.cluster, self.node));
        self.audit_disk.as_ref().map_or_else(|| self.dir.join("audit"), own)
    }

    pub fn new(
        dir: impl Into<PathBuf>,
        node: NodeId,
        cluster: ClusterId,
        lineage: Lineage,
    ) -> Self {
        Self {
            dir: dir.into(),
            audit_disk: None,
            node,
            cluster,
            lineage,
            heartbeat: Duration::from_millis(60),
            election_min: Duration::from_millis(200),
            election_max: Duration::from_millis(400),
            segment_bytes: 64 << 20,
            snapshot_log_bytes: 64 << 20,
            sled_cache_bytes: 32 << 20,
            reserve_bytes: 512 << 20,
            space: Arc::new(DiskSpace),
            format_max: model::FORMAT,
            housekeeping: Duration::from_millis(500),
            scrub_interval: Duration::from_hours(24),
            log_idle_mark: Duration::from_millis(10),
            files: Arc::new(RealFiles),
        }
    }
}

/// The members' current addresses: from the state and, on a joining node, from what it was told.
pub trait Addresses: Send + Sync + 'static {
    fn peer_address(&self, node: NodeId) -> Option<String>;
    /// All members with a known address; this node may be among them.
    fn members(&self) -> Vec<NodeId>;
}
