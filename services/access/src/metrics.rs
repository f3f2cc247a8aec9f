//! Metrics for issuer key fetches and Kubernetes token reviews.

use telemetry::Counter;

telemetry::metrics! {
    /// Attempts by this node, while leader, to fetch an issuer's signing keys.
    FETCHES: Counter = "strongroom_issuer_fetches_total";
    /// Failed attempts to fetch an issuer's signing keys. `strongroom issuer show` reports the
    /// cause.
    FETCH_FAILURES: Counter = "strongroom_issuer_fetch_failures_total";
    /// Logins that failed because Kubernetes could not review the token. `strongroom issuer show` says why.
    REVIEW_FAILURES: Counter = "strongroom_issuer_review_failures_total";
}
