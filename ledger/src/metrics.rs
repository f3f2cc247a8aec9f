//! What is measured of the audit log.

use meters::Gauge;

meters::metrics! {
    /// Leaves in the audit log, pruned ones too.
    SIZE: Gauge = "strongroom_audit_size";
    /// Leaves under the newest checkpoint.
    CHECKPOINT_SIZE: Gauge = "strongroom_audit_checkpoint_size";
    /// Leaves that this node should have and has not.
    MISSING: Gauge = "strongroom_audit_missing_leaves";
    /// The audit log as this node sees it: 0 ok, 1 degraded, 2 failing (uses are refused).
    STATE: Gauge = "strongroom_audit_state";
}
