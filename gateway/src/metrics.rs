//! Metrics for the requests that a node receives.

use telemetry::stages::Stage;
use telemetry::{Counter, Histogram, Label, StaticVec, buckets};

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

/// The protocol in which a request arrived.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Protocol {
    Rest,
    Kmip,
    Vault,
    Aws,
    Acme,
    Xks,
}

impl Label for Protocol {
    const NAME: &'static str = "protocol";

    fn all() -> impl Iterator<Item = Self> {
        [Self::Rest, Self::Kmip, Self::Vault, Self::Aws, Self::Acme, Self::Xks].into_iter()
    }

    fn word(self) -> &'static str {
        match self {
            Self::Rest => "rest",
            Self::Kmip => "kmip",
            Self::Vault => "vault",
            Self::Aws => "aws",
            Self::Acme => "acme",
            Self::Xks => "xks",
        }
    }
}

telemetry::label! {
    /// Whether a request succeeded.
    RequestResult in "outcome" {
        Success = "success",
        Failure = "failure",
    }
}

telemetry::metrics! {
    /// Requests that callers made to this node, by protocol. Each operation in a KMIP batch is a request.
    REQUESTS: StaticVec<(Protocol, RequestResult), Counter> = "strongroom_requests_total";
    /// The time from the start of a request to its result, by protocol.
    REQUEST_SECONDS: StaticVec<Protocol, Histogram> = "strongroom_request_seconds" in buckets::REQUESTS;
    /// The time that requests to this node spent in each stage, here or on the leader. A request
    /// counts only for the stages that it entered.
    STAGE_SECONDS: StaticVec<Stage, Histogram> = "strongroom_request_stage_seconds" in buckets::REQUESTS;
    /// Requests to this node that took longer than `log.slow_request`, by their slowest stage.
    SLOW_REQUESTS: StaticVec<Stage, Counter> = "strongroom_slow_requests_total";
    /// Attempts of this follower to compute an operation while `serve_on` is `any`, by how they
    /// ended: `served`, `forwarded` to the leader, or `unknown` if the leader's response was lost.
    FOLLOWER_OPERATIONS: StaticVec<FollowerOutcome, Counter> = "strongroom_follower_operations_total";
    /// Attempts to forward a request to another node, by how they ended: `answered`, `not_leader`,
    /// `not_sent`, `unknown`.
    FORWARDED: StaticVec<Attempt, Counter> = "strongroom_forwarded_total";
}

impl Protocol {
    /// Counts a finished request of this protocol.
    pub fn count_request(self, has_succeeded: bool, elapsed: std::time::Duration) {
        let result = if has_succeeded { RequestResult::Success } else { RequestResult::Failure };
        REQUESTS[(self, result)].inc();
        REQUEST_SECONDS[self].record(elapsed);
    }
}
