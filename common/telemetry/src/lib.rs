//! Counters and measurements for Prometheus.
//!
//! A crate describes each of its metrics once, in the table of its `metrics.rs` ([`metrics!`]). The table
//! gives the static by which it is counted, its HELP text and its first value: a rate over a counter that
//! appears with the first event misses that event. A row in `docs/reference/metrics.md` has the same text, which a
//! test of `node` compares.
//!
//! Series are kept where they were made, so counting is an atomic operation and no lookup.

#![forbid(unsafe_code)]

pub mod buckets;
mod each;
mod label;
mod metric;
mod open;
mod series;
#[cfg(test)]
mod tests;

pub use each::Each;
pub use label::{Label, Labels};
pub use metric::{Described, Description, Metric, Shape};
pub use open::Open;
pub use series::{Counter, Gauge, Histogram, Seconds, Series, Value};

/// Everything that was counted and measured in this process, in the text format of Prometheus.
pub fn text() -> String {
    let text = prometheus::TextEncoder::new().encode_to_string(&prometheus::gather());
    text.expect("every family has a name and a series")
}

/// The metrics of a crate: a static for each, and `METRICS` with all of them.
///
/// The comment above a metric is its HELP text. `by` names labels whose values are not known
/// beforehand, `in` the buckets of a histogram.
///
/// ```
/// telemetry::metrics! {
///     /// Syncs of the log to disk.
///     SYNCS: telemetry::Counter = "example_syncs_total";
///     /// The duration of a sync.
///     SYNC_SECONDS: telemetry::Histogram = "example_sync_seconds" in telemetry::buckets::CALLS;
///     /// Entries that a member lacks.
///     LAG: telemetry::Open<telemetry::Gauge> = "example_lag_entries" by ["node"];
/// }
/// SYNCS.inc();
/// LAG.of(&["n1"]).set(3_u64);
/// assert!(telemetry::text().contains("example_lag_entries{node=\"n1\"} 3\n"));
/// # assert_eq!(METRICS.len(), 3);
/// # SYNC_SECONDS.record(std::time::Duration::ZERO);
/// ```
#[macro_export]
macro_rules! metrics {
    ($(
        $(#[doc = $help:literal])+
        $id:ident: $shape:ty = $name:literal $(by [$($label:literal),+])? $(in $buckets:path)?;
    )+) => {
        $(
            $(#[doc = $help])+
            pub(crate) static $id: $crate::Metric<$shape> = $crate::Metric::new(
                $name,
                concat!($($help),+),
                &[$($($label),+)?],
                &[$($buckets)?],
            );
        )+

        /// All that this crate counts and measures.
        pub static METRICS: &[&dyn $crate::Described] = &[$(&$id),+];
    };
}
