//! What is measured of the audit log.

use telemetry::{Counter, Gauge, Open};

telemetry::metrics! {
    /// Leaves in the audit log, pruned ones too.
    SIZE: Gauge = "strongroom_audit_size";
    /// Leaves under the newest checkpoint.
    CHECKPOINT_SIZE: Gauge = "strongroom_audit_checkpoint_size";
    /// Leaves that this node should have and has not.
    MISSING: Gauge = "strongroom_audit_missing_leaves";
    /// The audit log as this node sees it: 0 ok, 1 degraded, 2 failing (uses are refused).
    STATE: Gauge = "strongroom_audit_state";
    /// Leaves that a sink has not got yet.
    SINK_LAG: Open<Gauge> = "strongroom_audit_sink_lag_leaves" by ["sink"];
    /// Leaves that a sink will never get: they were gone, or it dropped them.
    SINK_MISSED: Counter = "strongroom_audit_sink_missed_leaves_total";
    /// Sinks that the last attempt of this node did not reach.
    SINKS_FAILING: Gauge = "strongroom_audit_sinks_failing";
    /// Witnesses that did not cosign at the last attempt of this node.
    WITNESSES_FAILING: Gauge = "strongroom_audit_witnesses_failing";
}
