//! Prometheus metrics for HTTP requests.

use std::sync::OnceLock;
use std::time::Duration;

use axum::http::{Method, StatusCode};
use telemetry::{Counter, DynamicVec, Histogram, Label, StaticVec, buckets};
use wire::Code;

telemetry::metrics! {
    /// Requests that callers made to this node. `route` is the path pattern of the route, or `unmatched`.
    REQUESTS: DynamicVec<Counter> = "strongroom_http_requests_total" by ["route", "method", "status"];
    /// The time from receiving a request's headers to sending the response, including the wait for
    /// a leader and forwarding.
    REQUEST_SECONDS: DynamicVec<Histogram> = "strongroom_http_request_seconds" by ["route"] in buckets::REQUESTS;
    /// Requests to which this node responded with an error. `docs/reference/problems.md` describes
    /// the error codes.
    PROBLEMS: StaticVec<ProblemCode, Counter> = "strongroom_http_problems_total";
}

/// An API error code as a metric label.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct ProblemCode(pub(crate) Code);

impl Label for ProblemCode {
    const NAME: &'static str = "code";

    fn all() -> impl Iterator<Item = Self> {
        Code::ALL.iter().copied().map(Self)
    }

    fn word(self) -> &'static str {
        self.0.as_str()
    }
}

/// The metrics of one route. They are labelled with the path pattern, because raw paths would let
/// clients create any number of series.
pub(crate) struct RouteMetrics {
    route: &'static str,
    method: &'static str,
    /// The counter for the route's success status, which is exported even before the first request.
    success: (StatusCode, Counter),
    /// The latency histogram. It has many series, so it is created only on the first request.
    seconds: OnceLock<Histogram>,
}

impl RouteMetrics {
    pub(crate) fn new(route: &'static str, method: &Method, status: StatusCode) -> Self {
        let method = method_label(method);
        let success = (status, requests(route, method, status));
        Self { route, method, success, seconds: OnceLock::new() }
    }

    pub(crate) fn count(&self, status: StatusCode, elapsed: Duration) {
        self.seconds.get_or_init(|| REQUEST_SECONDS.of(&[self.route])).record(elapsed);
        match &self.success {
            (success, counter) if *success == status => counter.inc(),
            _ => requests(self.route, self.method, status).inc(),
        }
    }
}

/// Counts a request that matched no route.
pub(crate) fn count_unmatched(method: &Method, status: StatusCode) {
    requests("unmatched", method_label(method), status).inc();
}

fn requests(route: &str, method: &str, status: StatusCode) -> Counter {
    REQUESTS.of(&[route, method, status.as_str()])
}

fn method_label(method: &Method) -> &'static str {
    match *method {
        Method::GET => "GET",
        Method::HEAD => "HEAD",
        Method::POST => "POST",
        Method::PATCH => "PATCH",
        Method::PUT => "PUT",
        Method::DELETE => "DELETE",
        Method::OPTIONS => "OPTIONS",
        _ => "other",
    }
}
