//! Metrics for audit record commits and policy evaluation.

use telemetry::{Counter, Gauge, Histogram, buckets};

telemetry::metrics! {
    /// Time from proposing a batch of audit records until it is applied. The count is the number of
    /// batches.
    COMMIT_SECONDS: Histogram = "strongroom_audit_commit_seconds" in buckets::REQUESTS;
    /// Audit records in the batches that this node committed.
    RECORDS: Counter = "strongroom_audit_records_total";
    /// Batches of audit records that are proposed and not yet applied.
    IN_FLIGHT: Gauge = "strongroom_audit_batches_in_flight";
    /// Audit records that are waiting to be put into a batch.
    PENDING: Gauge = "strongroom_audit_pending_records";
    /// Requests that were retried because their key, credential, bindings or policies changed
    /// before the commit.
    SUPERSEDED: Counter = "strongroom_audit_superseded_total";
    /// Decisions in which a policy could not be parsed or evaluated. A failing forbid policy denies
    /// the request; a failing permit policy is ignored.
    POLICY_ERRORS: Counter = "strongroom_policy_errors_total";
    /// Cached policy decisions that differed from a full evaluation. The first mismatch disables
    /// the node's decision cache.
    POLICY_MISMATCHES: Counter = "strongroom_policy_mismatch_total";
}
