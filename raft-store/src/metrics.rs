//! What is counted and measured of consensus, the log, the state and the disk.

use telemetry::{Counter, Each, Gauge, Histogram, Label, Open, buckets};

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
    /// Where damage was found.
    Damaged in "what" { State = "state", Snapshot = "snapshot", Audit = "audit" }
}

telemetry::metrics! {
    /// 1 on the node that leads.
    RAFT_LEADER: Gauge = "strongroom_raft_leader";
    /// The Raft term. Every election increases it, so a steady increase is a problem.
    RAFT_TERM: Gauge = "strongroom_raft_term";
    /// The last log entry that this node knows to be committed.
    RAFT_COMMIT_INDEX: Gauge = "strongroom_raft_commit_index";
    /// The last log entry in the state of this node.
    RAFT_APPLIED_INDEX: Gauge = "strongroom_raft_applied_index";
    /// The log of this node begins after this entry.
    RAFT_PURGED_INDEX: Gauge = "strongroom_raft_purged_index";
    /// Members that this node ignored, while it led, because they had lost entries that they had
    /// acknowledged.
    FENCED_MEMBERS: Counter = "strongroom_fenced_members_total";
    /// Messages of other members that were refused because no correct member sends them.
    INCREDIBLE_MESSAGES: Counter = "strongroom_raft_incredible_messages_total";

    /// Syncs of the log to disk.
    WAL_SYNCS: Counter = "strongroom_wal_syncs_total";
    /// The duration of a sync of the log. A change waits for one on a majority of the nodes.
    WAL_SYNC_SECONDS: Histogram = "strongroom_wal_sync_seconds" in buckets::CALLS;

    /// The size of the records in the state.
    STATE_BYTES: Gauge = "strongroom_state_bytes";
    /// The size of sled's files, which hold the changes since the newest snapshot.
    STATE_SLED_BYTES: Gauge = "strongroom_state_sled_bytes";
    /// How often the state was moved to a new snapshot and sled was emptied.
    STATE_REBASES: Counter = "strongroom_state_rebases_total";
    /// The last log entry in the state on disk. The log is not purged beyond it.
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
    SNAPSHOT_GIVEN_UP: Counter = "strongroom_snapshot_given_up_total";
    /// Damaged snapshots on this disk, which were moved to the quarantine.
    SNAPSHOT_DAMAGED: Counter = "strongroom_snapshot_damaged_total";

    /// Free space on the disk of `data_dir`, less what the node has written since the last measurement.
    STORAGE_FREE_BYTES: Gauge = "strongroom_storage_free_bytes";
    /// 1 for the present state of the disk: `ok`, `low`, `full`.
    STORAGE_STATE: Each<StorageState, Gauge> = "strongroom_storage_state";
    /// Changes refused because of a full disk, on this node or on too many voters.
    STORAGE_REFUSED: Counter = "strongroom_storage_refused_total";

    /// 1 for the way in which the last start found the state: `created`, `whole`, `from_snapshot`,
    /// `from_log`, `from_peer`.
    RECOVERY_PATH: Open<Gauge> = "strongroom_recovery_path" by ["path"];
    /// When all records and snapshots were last checked for damage, in Unix time.
    SCRUB_FINISHED: Gauge = "strongroom_scrub_finished_timestamp_seconds";
    /// Damage that the daily check of all data found: `state`, `snapshot`, `audit`.
    SCRUB_DAMAGE: Each<Damaged, Counter> = "strongroom_scrub_damage_total";
}
