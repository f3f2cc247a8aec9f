//! Metrics of the key service.

telemetry::metrics! {
    /// Unwrapped keys cached in this node's memory; 0 unless it is the leader.
    CACHED_KEYS: telemetry::Gauge = "strongroom_cached_keys";
}
