//! What is counted and measured of the members, the leadership, the KEK and backups.

use telemetry::{Counter, Each, Gauge, Histogram, Open, buckets};

use crate::condition::Setting;

telemetry::label! {
    /// How the download of a backup ended.
    Download in "outcome" { Whole = "whole", Broken = "broken" }
}

telemetry::metrics! {
    /// How many nodes the cluster can lose at once, from now, and still serve. Only on the leader.
    SURVIVES_NODES: Open<Gauge> = "strongroom_survives_nodes";
    /// How many zones the cluster can lose at once, from now, and still serve. Only on the leader.
    SURVIVES_ZONES: Open<Gauge> = "strongroom_survives_zones";
    /// The number of nodes that vote. Only on the leader.
    VOTERS: Open<Gauge> = "strongroom_voters";
    /// 1 for a node that answers the leader, 0 for one that does not. Only on the leader.
    MEMBER_UP: Open<Gauge> = "strongroom_member_up" by ["node"];
    /// Committed log entries that a node lacks. Only on the leader.
    MEMBER_LAG: Open<Gauge> = "strongroom_member_lag_entries" by ["node"];
    /// The time that a message takes to a node and back, the least of half a minute. Only on the leader.
    MEMBER_ROUND_TRIP: Open<Gauge> = "strongroom_member_round_trip_seconds" by ["node"];
    /// 1 for a setting of this node that does not work and stops nothing, 0 once it works again.
    WARNINGS: Each<Setting, Gauge> = "strongroom_warnings";
    /// 1 on a leader that cannot use its HSM slot.
    CARETAKER: Gauge = "strongroom_caretaker";

    /// The active epoch of the KEK.
    KEK_EPOCH: Gauge = "strongroom_kek_epoch";
    /// The age of the active epoch, by the time of the log.
    KEK_AGE_SECONDS: Gauge = "strongroom_kek_age_seconds";
    /// All blobs ever wrapped under the active epoch.
    KEK_WRAPS: Gauge = "strongroom_kek_wraps";
    /// Blobs that this node moved to another epoch while it led.
    KEK_REWRAPPED: Counter = "strongroom_kek_rewrapped_total";
    /// Key versions that are still wrapped under earlier epochs.
    KEK_OUTGOING_VERSIONS: Gauge = "strongroom_kek_outgoing_versions";
    /// Key versions under earlier epochs that did not open on this node while it led.
    KEK_DAMAGED_VERSIONS: Gauge = "strongroom_kek_damaged_versions";
    /// Key versions that a lost HSM can open with a copy of the log, summed over all lost HSMs.
    EXPOSED_VERSIONS: Gauge = "strongroom_exposed_versions";
    /// Keys, up to 100, that a lost HSM exposes and whose owners have neither marked them compromised nor accepted it.
    EXPOSED_KEYS: Gauge = "strongroom_exposed_keys";
    /// The number of keys when the cluster was restored or recovered.
    SUCCESSION_KEYS: Gauge = "strongroom_succession_keys";
    /// How many keys the leader has rotated since the cluster was restored or recovered.
    SUCCESSION_KEYS_ROTATED: Gauge = "strongroom_succession_keys_rotated";

    /// When this node last wrote and read back a scheduled backup, in Unix time; 0 if never.
    BACKUP_LAST_VERIFIED: Gauge = "strongroom_backup_last_verified_timestamp_seconds";
    /// How often the cluster makes a backup, on nodes that are configured to make them.
    BACKUP_INTERVAL: Gauge = "strongroom_backup_interval_seconds";
    /// Scheduled backups that failed on this node.
    BACKUP_FAILURES: Counter = "strongroom_backup_failures_total";
    /// The duration of scheduled backups, including the time to read them back.
    BACKUP_SECONDS: Histogram = "strongroom_backup_seconds" in buckets::WHOLE_STATE;
    /// Backups that callers downloaded from this node: `whole`, `broken`.
    BACKUP_STREAMS: Each<Download, Counter> = "strongroom_backup_streams_total";
}
