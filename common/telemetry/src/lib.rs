//! Prometheus metrics, and the time that each request spends in its [`stages`].
//!
//! Each crate declares its metrics once, with [`metrics!`] in its `metrics.rs`. A declaration
//! provides the static, the HELP text and the initial value. Counters are exported from zero,
//! because `rate()` misses the first event of a counter that only appears with that event. A test
//! in `node` checks that `docs/reference/metrics.md` has the same HELP text.
//!
//! Series handles are cached, so an update is an atomic operation without a lookup.

#![forbid(unsafe_code)]

pub mod buckets;
mod dynamic_vec;
mod label;
mod metric;
mod series;
pub mod stages;
mod static_vec;
#[cfg(test)]
mod tests;

pub use dynamic_vec::DynamicVec;
pub use label::{Label, Labels};
pub use metric::{AnyMetric, Metric, MetricDescription, MetricShape};
pub use series::{Counter, Gauge, GaugeValue, Histogram, Seconds, Series};
pub use static_vec::StaticVec;

/// Renders all metrics of this process in the Prometheus text format.
pub fn text() -> String {
    let text = prometheus::TextEncoder::new().encode_to_string(&prometheus::gather());
    text.expect("every family has a name and a series")
}

/// Declares a crate's metrics: one static for each, and a `METRICS` list of all of them.
///
/// A metric's doc comment is its HELP text. `by` names labels whose values are only known at run
/// time, and `in` gives a histogram's buckets.
///
/// ```
/// telemetry::metrics! {
///     /// Syncs of the log to disk.
///     SYNCS: telemetry::Counter = "example_syncs_total";
///     /// The duration of a sync.
///     SYNC_SECONDS: telemetry::Histogram = "example_sync_seconds" in telemetry::buckets::CALLS;
///     /// Entries that a member lacks.
///     LAG: telemetry::DynamicVec<telemetry::Gauge> = "example_lag_entries" by ["node"];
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

        /// All metrics of this crate.
        pub static METRICS: &[&dyn $crate::AnyMetric] = &[$(&$id),+];
    };
}
