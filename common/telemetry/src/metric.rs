//! A metric's description and its lazily registered series.

use std::fmt;
use std::ops::Deref;
use std::sync::OnceLock;

use prometheus::core::Collector;
use prometheus::{HistogramOpts, Opts, Result};

/// The name, type, labels and HELP text of a metric.
#[derive(Clone, Copy, Debug)]
pub struct MetricDescription {
    pub name: &'static str,
    /// The Prometheus metric type: `counter`, `gauge` or `histogram`.
    pub kind: &'static str,
    pub labels: &'static [&'static str],
    help: &'static str,
    buckets: &'static [f64],
}

impl MetricDescription {
    /// Returns the metric's Prometheus HELP text.
    pub fn help(&self) -> &'static str {
        // The help text comes from a doc comment, which starts with a space.
        self.help.trim_start()
    }

    pub(crate) fn options(&self) -> Opts {
        Opts::new(self.name, self.help())
    }

    pub(crate) fn histogram_options(&self) -> HistogramOpts {
        HistogramOpts::from(self.options()).buckets(self.buckets.to_vec())
    }
}

/// How a metric is split into series: not at all, by fixed label values, or by dynamic label
/// values.
pub trait MetricShape: Sized + Send + Sync + 'static {
    const KIND: &'static str;
    /// The names of labels whose values are known at compile time.
    const LABELS: &'static [&'static str] = &[];
    /// Whether the metric is exported as zero before its first update. Gauges are not, because zero
    /// would look like a real measurement.
    const STARTS_AT_ZERO: bool;

    fn register(description: &MetricDescription) -> Result<Self>;
}

/// A metric that is registered on first use. Dereferences to its series.
pub struct Metric<M> {
    description: MetricDescription,
    series: OnceLock<M>,
}

impl<M: MetricShape> Metric<M> {
    /// Creates a metric for the [`metrics!`](crate::metrics!) macro. `buckets` holds either one
    /// list of histogram bounds, or nothing to use the Prometheus defaults.
    pub const fn new(
        name: &'static str,
        help: &'static str,
        labels: &'static [&'static str],
        buckets: &'static [&'static [f64]],
    ) -> Self {
        let labels = if labels.is_empty() { M::LABELS } else { labels };
        let buckets = if buckets.is_empty() { prometheus::DEFAULT_BUCKETS } else { buckets[0] };
        let description = MetricDescription { name, kind: M::KIND, labels, help, buckets };
        Self { description, series: OnceLock::new() }
    }

    fn series(&self) -> &M {
        self.series.get_or_init(|| {
            M::register(&self.description).expect("metric names must be valid and unique")
        })
    }
}

impl<M: MetricShape> Deref for Metric<M> {
    type Target = M;

    fn deref(&self) -> &M {
        self.series()
    }
}

impl<M> fmt::Debug for Metric<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Metric").field(&self.description.name).finish()
    }
}

/// A type-erased metric, as listed in a crate's `METRICS`.
pub trait AnyMetric: Sync {
    fn description(&self) -> &MetricDescription;

    /// Registers the metric now if it should be exported as zero before its first update.
    fn initialize(&self);
}

impl<M: MetricShape> AnyMetric for Metric<M> {
    fn description(&self) -> &MetricDescription {
        &self.description
    }

    fn initialize(&self) {
        if M::STARTS_AT_ZERO {
            self.series();
        }
    }
}

impl fmt::Debug for dyn AnyMetric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.description().fmt(f)
    }
}

/// Registers a metric family with the default Prometheus registry.
pub(crate) fn register_family<C: Collector + Clone + 'static>(family: C) -> Result<C> {
    prometheus::register(Box::new(family.clone()))?;
    Ok(family)
}
