//! What is counted of requests. The series of a route are kept with it.

use std::sync::OnceLock;
use std::time::Duration;

use axum::http::{Method, StatusCode};
use telemetry::{Counter, Each, Histogram, Label, Open, buckets};
use wire::Code;

telemetry::metrics! {
    /// Requests that callers made to this node. `route` is the path pattern of the route, or `unmatched`.
    REQUESTS: Open<Counter> = "strongroom_http_requests_total" by ["route", "method", "status"];
    /// The time from the head of a request to its answer, including the wait for a leader and forwarding.
    REQUEST_SECONDS: Open<Histogram> = "strongroom_http_request_seconds" by ["route"] in buckets::REQUESTS;
    /// Requests that this node answered with a problem. `docs/reference/problems.md` describes the codes.
    PROBLEMS: Each<ProblemCode, Counter> = "strongroom_http_problems_total";
}

/// The code of a problem as a label.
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

/// The series of one route, by its path as it was registered: a raw path would let callers make
/// as many series as they like.
pub(crate) struct RouteMetrics {
    route: &'static str,
    method: &'static str,
    /// Answers with the status that the route usually has: shown before there are any.
    usual: (StatusCode, Counter),
    /// Shown with the first request, as a histogram is many lines.
    seconds: OnceLock<Histogram>,
}

impl RouteMetrics {
    pub(crate) fn new(route: &'static str, method: &Method, status: StatusCode) -> Self {
        let method = word(method);
        let usual = (status, requests(route, method, status));
        Self { route, method, usual, seconds: OnceLock::new() }
    }

    pub(crate) fn count(&self, status: StatusCode, took: Duration) {
        self.seconds.get_or_init(|| REQUEST_SECONDS.of(&[self.route])).record(took);
        match &self.usual {
            (usual, answers) if *usual == status => answers.inc(),
            _ => requests(self.route, self.method, status).inc(),
        }
    }
}

/// A request that no route took.
pub(crate) fn count_unmatched(method: &Method, status: StatusCode) {
    requests("unmatched", word(method), status).inc();
}

fn requests(route: &str, method: &str, status: StatusCode) -> Counter {
    REQUESTS.of(&[route, method, status.as_str()])
}

fn word(method: &Method) -> &'static str {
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
