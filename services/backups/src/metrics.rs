//! Metrics for backups.

use telemetry::{Counter, Gauge, Histogram, StaticVec, buckets};

telemetry::label! {
    /// The outcome of a backup download.
    DownloadOutcome in "outcome" { Whole = "whole", Broken = "broken" }
}

telemetry::metrics! {
    /// The time of the newest scheduled backup in this node's destination, in Unix time; 0 if there is none.
    BACKUP_LAST_VERIFIED: Gauge = "strongroom_backup_last_verified_timestamp_seconds";
    /// The time of the cluster's newest scheduled backup, in Unix time; 0 if there is none.
    /// Reported only by nodes that are configured to make backups.
    BACKUP_NEWEST: Gauge = "strongroom_backup_newest_timestamp_seconds";
    /// How often the cluster makes a backup, on nodes that are configured to make them.
    BACKUP_INTERVAL: Gauge = "strongroom_backup_interval_seconds";
    /// Scheduled backups that failed on this node.
    BACKUP_FAILURES: Counter = "strongroom_backup_failures_total";
    /// The duration of scheduled backups, including their verification.
    BACKUP_SECONDS: Histogram = "strongroom_backup_seconds" in buckets::WHOLE_STATE;
    /// The age of the oldest change to keys or access that is not in a stored backup or increment;
    /// 0 if there is none. Reported only if continuous backup or `backup_before_use` is on.
    BACKUP_LAG: Gauge = "strongroom_backup_lag_seconds";
    /// 1 if a registered recovery kit can recover the keys in the newest state of the continuous
    /// backup, otherwise 0. Reported only if continuous backup or `backup_before_use` is on.
    BACKUP_RECOVERABLE: Gauge = "strongroom_backup_recoverable";
    /// Increments that this node has stored.
    BACKUP_INCREMENTS: Counter = "strongroom_backup_increments_total";
    /// This node's failed attempts to store an increment or to list its chain.
    BACKUP_INCREMENT_FAILURES: Counter = "strongroom_backup_increment_failures_total";
    /// How often this node found that files of the current chain had disappeared or were replaced.
    BACKUP_CHAINS_LOST: Counter = "strongroom_backup_chains_lost_total";
    /// Backup downloads from this node, by outcome: `whole` (completed) or `broken` (interrupted).
    BACKUP_STREAMS: StaticVec<DownloadOutcome, Counter> = "strongroom_backup_streams_total";
}
