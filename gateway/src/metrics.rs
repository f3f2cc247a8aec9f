//! Metrics for the requests that a follower receives.

use telemetry::{Counter, StaticVec};

telemetry::label! {
    /// How an attempt to forward a request ended.
    Attempt in "outcome" {
        Answered = "answered",
        NotLeader = "not_leader",
        NotSent = "not_sent",
        Unknown = "unknown",
    }
}

telemetry::label! {
    /// How a follower's attempt to compute an operation itself ended.
    FollowerOutcome in "outcome" {
        Served = "served",
        Forwarded = "forwarded",
        Unknown = "unknown",
    }
}

telemetry::metrics! {
    /// Attempts of this follower to compute an operation while `serve_on` is `any`, by how they
    /// ended: `served`, `forwarded` to the leader, or `unknown` if the leader's response was lost.
    FOLLOWER_OPERATIONS: StaticVec<FollowerOutcome, Counter> = "strongroom_follower_operations_total";
    /// Attempts to forward a request to another node, by how they ended: `answered`, `not_leader`,
    /// `not_sent`, `unknown`.
    FORWARDED: StaticVec<Attempt, Counter> = "strongroom_forwarded_total";
}
