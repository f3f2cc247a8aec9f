//! What is measured of the keys in use.

telemetry::metrics! {
    /// Unwrapped keys in the memory of this node; 0 when it does not lead.
    CACHED_KEYS: telemetry::Gauge = "strongroom_cached_keys";
}
