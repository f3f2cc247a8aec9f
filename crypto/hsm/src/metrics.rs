//! What is counted and measured of the slot.

use telemetry::{Counter, Each, Gauge, Histogram, buckets};

telemetry::label! {
    /// What a call asks of the slot.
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
        Random = "random",
        /// The health check.
        Canary = "canary",
    }
}

telemetry::label! {
    /// How it ended.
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
        Closed = "closed",
    }
}

telemetry::metrics! {
    /// 1 while the slot passes its health check, once a second.
    HEALTHY: Gauge = "strongroom_hsm_healthy";
    /// 1 if the token is in use and would be refused as a new one. `strongroom cluster status` shows why; replace it.
    REPLACE: Gauge = "strongroom_hsm_replace_token";
    /// Calls to the slot, by how they ended: `ok`, `integrity`, `no_such_kek`, `bad_share`, `bad_recipient`,
    /// `no_identity`, `refused`, `busy`, `deadline`, `device`, `closed`.
    OPERATIONS: Each<(Operation, Outcome), Counter> = "strongroom_hsm_operations_total";
    /// The duration of calls to the slot, including the wait in the queue.
    OPERATION_SECONDS: Each<Operation, Histogram> = "strongroom_hsm_operation_seconds" in buckets::CALLS;
    /// The number of workers of the slot, each with its own session.
    WORKERS: Gauge = "strongroom_hsm_workers";
    /// Sessions that the token refused. After each refusal the slot has one worker less, but at least one.
    SESSIONS_REFUSED: Counter = "strongroom_hsm_sessions_refused_total";
}
