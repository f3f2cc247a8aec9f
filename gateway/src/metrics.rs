//! Metrics for requests that are forwarded to the leader.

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

telemetry::metrics! {
    /// Attempts to forward a request to another node, by how they ended: `answered`, `not_leader`,
    /// `not_sent`, `unknown`.
    FORWARDED: StaticVec<Attempt, Counter> = "strongroom_forwarded_total";
}
