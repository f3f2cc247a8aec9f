//! Metrics of the key service.

telemetry::metrics! {
    /// Unwrapped keys cached in this node's memory. On a follower, 0 unless `serve_on` is `any`.
    CACHED_KEYS: telemetry::Gauge = "strongroom_cached_keys";
}
