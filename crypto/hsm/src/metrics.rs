//! Metrics for the HSM slot.

use telemetry::{Counter, Gauge, Histogram, StaticVec, buckets};

telemetry::label! {
    /// The type of an HSM call.
    Operation in "op" {
        NodeKeys = "node_keys",
        Sign = "sign",
        MakeEpoch = "make_epoch",
        AcceptShare = "accept_share",
        Holds = "holds",
        Forget = "forget",
        Wrap = "wrap",
        MakeWrapped = "make_wrapped",
        Unwrap = "unwrap",
        Rewrap = "rewrap",
        /// Another member's rewrap is checked.
        Compare = "compare",
        Random = "random",
        /// The HSM call made by the periodic health check.
        Canary = "canary",
    }
}

telemetry::label! {
    /// The outcome of an HSM call.
    Outcome in "outcome" {
        Ok = "ok",
        Integrity = "integrity",
        NoSuchKek = "no_such_kek",
        BadShare = "bad_share",
        BadRecipient = "bad_recipient",
        NoIdentity = "no_identity",
        Refused = "refused",
        Busy = "busy",
        Deadline = "deadline",
        Device = "device",
        Mismatch = "mismatch",
        Closed = "closed",
    }
}

telemetry::metrics! {
    /// 1 while the HSM slot passes its health check, which runs every second.
    HEALTHY: Gauge = "strongroom_hsm_healthy";
    /// 1 if the token has a weakness that is tolerated only because it already holds a KEK. Replace
    /// the token; `strongroom cluster status` shows why.
    REPLACE: Gauge = "strongroom_hsm_replace_token";
    /// HSM calls by outcome: `ok`, `integrity`, `no_such_kek`, `bad_share`, `bad_recipient`,
    /// `no_identity`, `refused`, `busy`, `deadline`, `device`, `mismatch`, `closed`.
    OPERATIONS: StaticVec<(Operation, Outcome), Counter> = "strongroom_hsm_operations_total";
    /// Wrong results that this node's HSM returned. The node discarded each of them.
    MISMATCHES: Counter = "strongroom_hsm_mismatches_total";
    /// The duration of HSM calls, including the wait in the queue.
    OPERATION_SECONDS: StaticVec<Operation, Histogram> = "strongroom_hsm_operation_seconds" in buckets::CALLS;
    /// The number of HSM worker threads, each with its own session.
    WORKERS: Gauge = "strongroom_hsm_workers";
    /// Sessions that the token refused to open. Each refusal removes one worker, down to a minimum
    /// of one.
    SESSIONS_REFUSED: Counter = "strongroom_hsm_sessions_refused_total";
}
