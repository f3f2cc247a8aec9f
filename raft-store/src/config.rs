//! The configuration of a replica.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use model_types::{ClusterId, Lineage, NodeId, NodeLabel};
use wal::{Files, RealFiles};

use crate::disk_budget::{DiskSpace, FreeSpace};

/// The identity, directories, timeouts and size limits of a replica.
#[derive(Clone, Debug)]
pub struct Config {
    /// The data directory. It must not be shared with another replica.
    pub dir: PathBuf,
    /// A directory on another disk for the audit files. Replicas may share it.
    pub audit_disk: Option<PathBuf>,
    pub node: NodeId,
    pub cluster: ClusterId,
    /// The cluster's lineage ID, which distinguishes its data from that of unrelated clusters. It
    /// is the HMAC key of the digest that replicas compute over their records.
    pub lineage: Lineage,
    pub heartbeat: Duration,
    /// The range of the random election timeout. A follower waits this long in addition to the
    /// leader's lease, which lasts `election_max`.
    pub election_min: Duration,
    pub election_max: Duration,
    /// The size of each write-ahead log segment file.
    pub segment_bytes: u64,
    /// The size threshold for building a snapshot. A build starts when the Raft log since the last
    /// snapshot, or the sled database, exceeds both this value and half the last snapshot's size.
    /// While the log is idle, an eighth of that size is enough.
    pub snapshot_log_bytes: u64,
    /// The size of sled's cache. sled has been observed to use twice this much memory.
    pub sled_cache_bytes: u64,
    /// The size of the records in use that are kept in memory. The cache takes up to twice as much.
    pub record_cache_bytes: usize,
    /// Disk space reserved for critical changes such as revocations. With less free space, only
    /// those changes are accepted; with less than half, none are. Must be at least four times
    /// `segment_bytes`, so that the log never runs out of space.
    pub reserve_bytes: u64,
    /// Measures free disk space. Tests substitute their own implementation.
    pub space: Arc<dyn FreeSpace>,
    /// The newest state format version that this replica supports. The replica stops if it meets a
    /// newer one.
    pub format_max: u16,
    /// How often the replica publishes metrics and checks whether to build a snapshot or purge the
    /// log.
    pub housekeeping: Duration,
    /// The time over which the background scrubber spreads one corruption check of all records and
    /// snapshots.
    pub scrub_interval: Duration,
    /// The pause between the steps of the first scrub, which verifies what startup has skipped.
    pub first_scrub_pause: Duration,
    /// Startup checks every chunk of a snapshot, and of the sorted runs, up to this size. That
    /// takes a few milliseconds, and repairs damage without a second restart.
    pub startup_check_bytes: u64,
    /// How long the write-ahead log must be idle before it saves its end position in a separate
    /// file. Recovery compares the log with that position to detect lost entries.
    pub log_idle_mark: Duration,
    /// The file system used for all I/O, except for the files that sled opens itself.
    pub files: Arc<dyn Files>,
}

impl Config {
    /// Returns the directory that holds this replica's audit log files.
    pub fn audit_dir(&self) -> PathBuf {
        let own = |disk: &PathBuf| disk.join(format!("{}-{}", self.cluster, self.node));
        self.audit_disk.as_ref().map_or_else(|| self.dir.join("audit"), own)
    }

    /// Returns a configuration with the default timeouts and size limits.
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
            record_cache_bytes: 16 << 20,
            reserve_bytes: 512 << 20,
            space: Arc::new(DiskSpace),
            format_max: model::FORMAT,
            housekeeping: Duration::from_millis(500),
            scrub_interval: Duration::from_hours(24),
            first_scrub_pause: Duration::from_millis(2),
            startup_check_bytes: 32 << 20,
            log_idle_mark: Duration::from_millis(10),
            files: Arc::new(RealFiles),
        }
    }
}

/// Looks up the members' current addresses. They come from the replicated state or, on a joining
/// node, from the join response.
pub trait AddressBook: Send + Sync + 'static {
    fn peer_address(&self, node: NodeId) -> Option<String>;
    /// All members with a known address; this node may be among them.
    fn members(&self) -> Vec<NodeId>;

    /// Whether the member is meant to stay a learner. It may then be farther away than the
    /// election timeouts allow for a voter.
    fn is_standby(&self, _node: NodeId) -> bool {
        false
    }

    /// Returns how messages refer to a member.
    fn label(&self, id: NodeId) -> NodeLabel {
        NodeLabel { id, name: None }
    }
}

impl std::fmt::Debug for dyn AddressBook {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AddressBook").finish_non_exhaustive()
    }
}
