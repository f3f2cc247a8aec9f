//! Metrics for the export of traces.

use telemetry::Counter;

telemetry::metrics! {
    /// Spans that the trace collector accepted.
    SPANS_EXPORTED: Counter = "strongroom_trace_spans_exported_total";
    /// Spans that were lost because the queue was full, or the trace collector was unreachable or
    /// rejected them.
    SPANS_DROPPED: Counter = "strongroom_trace_spans_dropped_total";
}
