//! What is counted of issuers.

use telemetry::Counter;

telemetry::metrics! {
    /// Attempts of this node, as the leader, to fetch the keys of an issuer.
    FETCHES: Counter = "strongroom_issuer_fetches_total";
    /// Attempts to fetch the keys of an issuer that failed. `strongroom issuer show` says why.
    FETCH_FAILURES: Counter = "strongroom_issuer_fetch_failures_total";
    /// Logins that failed because Kubernetes could not review the token. `strongroom issuer show` says why.
    REVIEW_FAILURES: Counter = "strongroom_issuer_review_failures_total";
}
