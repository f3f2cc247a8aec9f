//! What is measured of the records of uses.

use telemetry::{Counter, Gauge, Histogram, buckets};

telemetry::metrics! {
    /// From the proposal of a batch of records to its verdicts. Its count is the number of batches.
    COMMIT_SECONDS: Histogram = "strongroom_audit_commit_seconds" in buckets::REQUESTS;
    /// Records in the batches that this node committed.
    RECORDS: Counter = "strongroom_audit_records_total";
    /// Batches of records that are proposed and not yet applied.
    IN_FLIGHT: Gauge = "strongroom_audit_batches_in_flight";
    /// Records that wait for a batch.
    PENDING: Gauge = "strongroom_audit_pending_records";
    /// Requests that were decided again because their key, credential, bindings or policies changed before the commit.
    SUPERSEDED: Counter = "strongroom_audit_superseded_total";
    /// Decisions in which a policy failed or could not be read. Such a forbid forbids, such a permit permits nothing.
    POLICY_ERRORS: Counter = "strongroom_policy_errors_total";
    /// Kept verdicts that differed from a decision by all policies. After the first, the node keeps none.
    POLICY_MISMATCHES: Counter = "strongroom_policy_mismatch_total";
}
