//! Histogram bucket bounds, in seconds.
//!
//! Never remove a bound that has shipped in a release, because users' alert rules and dashboards
//! may refer to it. Each list includes the `DEFAULT_BUCKETS` of the `prometheus` crate.

/// Buckets for HSM calls and disk syncs, from the embedded software HSM (8 µs) to an unresponsive
/// device.
pub const CALLS: &[f64] = &[
    2e-6, 5e-6, 1e-5, 2e-5, 5e-5, 1e-4, 2e-4, 5e-4, 1e-3, 2e-3, 5e-3, 0.01, 0.025, 0.05, 0.1, 0.25,
    0.5, 1.0, 2.5, 5.0, 10.0,
];

/// Buckets for request latency. Most requests take about a millisecond, and none more than ten
/// seconds.
pub const REQUESTS: &[f64] = &[
    1e-4, 2.5e-4, 5e-4, 1e-3, 2.5e-3, 5e-3, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0,
];

/// Buckets for operations on the entire replicated state, which may take half an hour.
pub const WHOLE_STATE: &[f64] = &[
    5e-3, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 180.0, 600.0, 1800.0,
];
