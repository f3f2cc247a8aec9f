//! Prometheus metrics for Raft, the write-ahead log, the state and the disk.

use telemetry::{Counter, DynamicVec, Gauge, Histogram, Label, StaticVec, buckets};

use crate::disk_budget::StorageState;

impl Label for StorageState {
    const NAME: &'static str = "state";

    fn all() -> impl Iterator<Item = Self> {
        Self::ALL.into_iter()
    }

    fn word(self) -> &'static str {
        self.as_str()
    }
}

telemetry::label! {
    /// The kind of data in which corruption was found.
    Damaged in "what" { State = "state", Snapshot = "snapshot", Audit = "audit" }
}

telemetry::metrics! {
    /// 1 if this node is the Raft leader, otherwise 0.
    RAFT_LEADER: Gauge = "strongroom_raft_leader";
    /// 1 if this node hears from a leader, or leads and hears from a quorum, otherwise 0.
    RAFT_LEADER_CONTACT: Gauge = "strongroom_raft_leader_contact";
    /// The Raft term. Every election increases it, so a steady increase is a problem.
    RAFT_TERM: Gauge = "strongroom_raft_term";
    /// Elections that this node started early, because the leader's host refused a connection.
    RAFT_EARLY_ELECTIONS: Counter = "strongroom_raft_early_elections_total";
    /// The last log entry that this node knows to be committed.
    RAFT_COMMIT_INDEX: Gauge = "strongroom_raft_commit_index";
    /// The index of the last log entry that this node has applied.
    RAFT_APPLIED_INDEX: Gauge = "strongroom_raft_applied_index";
    /// The index of the last entry purged from this node's Raft log.
    RAFT_PURGED_INDEX: Gauge = "strongroom_raft_purged_index";
    /// Times that this node, as leader, began to ignore a member that had lost acknowledged log
    /// entries.
    FENCED_MEMBERS: Counter = "strongroom_fenced_members_total";
    /// Raft messages from other members that were rejected as invalid.
    INVALID_MESSAGES: Counter = "strongroom_raft_incredible_messages_total";

    /// The number of times that this node synced its Raft log to disk.
    WAL_SYNCS: Counter = "strongroom_wal_syncs_total";
    /// The duration of an fsync of the Raft log. Every write waits for one on a majority of nodes.
    WAL_SYNC_SECONDS: Histogram = "strongroom_wal_sync_seconds" in buckets::CALLS;

    /// The total size of the records in the replicated state.
    STATE_BYTES: Gauge = "strongroom_state_bytes";
    /// The size of sled's files, which hold the changes since the newest snapshot.
    STATE_SLED_BYTES: Gauge = "strongroom_state_sled_bytes";
    /// The number of times that the node switched to a newer snapshot as the base of its state, and
    /// emptied sled.
    STATE_REBASES: Counter = "strongroom_state_rebases_total";
    /// The index of the last log entry whose effects are synced to disk. The log is not purged
    /// beyond it.
    STATE_DURABLE_INDEX: Gauge = "strongroom_state_durable_index";

    /// The last log entry in the newest snapshot.
    SNAPSHOT_INDEX: Gauge = "strongroom_snapshot_index";
    /// The size of the log since the newest snapshot.
    SNAPSHOT_LOG_BYTES: Gauge = "strongroom_snapshot_log_bytes";
    /// Snapshots that this node built.
    SNAPSHOT_BUILDS: Counter = "strongroom_snapshot_builds_total";
    /// The time to build a snapshot.
    SNAPSHOT_BUILD_SECONDS: Histogram = "strongroom_snapshot_build_seconds" in buckets::WHOLE_STATE;
    /// Snapshots sent to members that were far behind.
    SNAPSHOT_SENDS: Counter = "strongroom_snapshot_sends_total";
    /// Snapshots received from other members.
    SNAPSHOT_INSTALLS: Counter = "strongroom_snapshot_installs_total";
    /// Snapshots dropped because the disk was full.
    SNAPSHOT_ABORTS: Counter = "strongroom_snapshot_given_up_total";
    /// Damaged snapshots that this node found on its disk and quarantined.
    SNAPSHOT_DAMAGED: Counter = "strongroom_snapshot_damaged_total";

    /// Free space on the disk of `data_dir`, minus the estimated writes since the last measurement.
    STORAGE_FREE_BYTES: Gauge = "strongroom_storage_free_bytes";
    /// 1 for the current state of the disk: `ok`, `low`, `full`.
    STORAGE_STATE: StaticVec<StorageState, Gauge> = "strongroom_storage_state";
    /// Changes rejected for lack of disk space on this node or on too many voters.
    STORAGE_REJECTIONS: Counter = "strongroom_storage_refused_total";

    /// 1 for the way the state was recovered at the last startup: `created`, `whole`,
    /// `from_snapshot`, `from_log`, `from_peer`.
    RECOVERY_PATH: DynamicVec<Gauge> = "strongroom_recovery_path" by ["path"];
    /// When all records and snapshots were last checked for damage, in Unix time.
    SCRUB_FINISHED: Gauge = "strongroom_scrub_finished_timestamp_seconds";
    /// Corruption found by the daily check of all stored data: `state`, `snapshot`, `audit`.
    SCRUB_DAMAGE: StaticVec<Damaged, Counter> = "strongroom_scrub_damage_total";
}
