//! Metrics for the audit log, its sinks and its witnesses.

use telemetry::{Counter, DynamicVec, Gauge};

telemetry::metrics! {
    /// Records in the audit log, including pruned records.
    SIZE: Gauge = "strongroom_audit_size";
    /// Audit records covered by the newest signed checkpoint.
    CHECKPOINT_SIZE: Gauge = "strongroom_audit_checkpoint_size";
    /// Audit records missing from this node's copy of the log.
    MISSING: Gauge = "strongroom_audit_missing_leaves";
    /// Audit log health on this node: 0 ok, 1 degraded, 2 failing (cryptographic operations are
    /// rejected).
    STATE: Gauge = "strongroom_audit_state";
    /// Audit records not yet delivered to a sink.
    SINK_LAG: DynamicVec<Gauge> = "strongroom_audit_sink_lag_leaves" by ["sink"];
    /// Audit records that a sink will never receive, because they were no longer available or the
    /// sink dropped them.
    SINK_MISSED: Counter = "strongroom_audit_sink_missed_leaves_total";
    /// Sinks for which this node's last delivery attempt failed.
    SINKS_FAILING: Gauge = "strongroom_audit_sinks_failing";
    /// Witnesses for which this node's last cosigning request failed.
    WITNESSES_FAILING: Gauge = "strongroom_audit_witnesses_failing";
}
