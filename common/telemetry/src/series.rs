//! The series types: counters, gauges and histograms.

use std::convert::identity;
use std::sync::Arc;
use std::time::Duration;

use metrics::{CounterFn, GaugeFn, HistogramFn};
use prometheus::core::{Collector, MetricVec, MetricVecBuilder};
use prometheus::{CounterVec, GaugeVec, HistogramVec, IntCounterVec, Result};

use crate::metric::{MetricDescription, MetricShape, register_family};

/// A type of time series, such as a counter, and its corresponding Prometheus metric family.
pub trait Series: Sized + Send + Sync + 'static {
    type Family: Family + Collector + Clone;

    const KIND: &'static str;

    /// Whether the series is exported as zero before its first update.
    const BEGINS: bool;

    fn family(description: &MetricDescription) -> Result<Self::Family>;

    fn new(one: <Self::Family as Family>::One) -> Self;

    fn of(family: &Self::Family, label_values: &[&str]) -> Result<Self> {
        family.child(label_values).map(Self::new)
    }
}

/// The common interface of the `prometheus` crate's metric vectors.
pub trait Family: Send + Sync {
    type One;

    fn child(&self, label_values: &[&str]) -> Result<Self::One>;
    fn remove_child(&self, label_values: &[&str]);
}

impl<B: MetricVecBuilder> Family for MetricVec<B> {
    type One = B::M;

    fn child(&self, label_values: &[&str]) -> Result<B::M> {
        self.get_metric_with_label_values(label_values)
    }

    fn remove_child(&self, label_values: &[&str]) {
        // Removal only fails if the series does not exist.
        let _ = self.remove_label_values(label_values);
    }
}

/// A monotonic event counter.
#[derive(Clone, Debug)]
pub struct Counter(metrics::Counter);

impl Counter {
    pub fn inc(&self) {
        self.0.increment(1);
    }

    pub fn add(&self, amount: u64) {
        self.0.increment(amount);
    }
}

/// A monotonic counter of elapsed seconds.
#[derive(Clone, Debug)]
pub struct Seconds(prometheus::Counter);

impl Seconds {
    /// Raises the counter to a total that is tracked elsewhere. Must not be called concurrently.
    pub fn advance_to(&self, total: f64) {
        self.0.inc_by((total - self.0.get()).max(0.0));
    }
}

/// A value that can go up and down.
#[derive(Clone, Debug)]
pub struct Gauge(metrics::Gauge);

impl Gauge {
    pub fn set(&self, value: impl GaugeValue) {
        self.0.set(value.into_f64());
    }
}

/// A histogram of durations.
#[derive(Clone, Debug)]
pub struct Histogram(metrics::Histogram);

impl Histogram {
    pub fn record(&self, duration: Duration) {
        self.0.record(duration.as_secs_f64());
    }

    /// Like [`Self::record`], for a duration in nanoseconds.
    #[inline]
    pub fn record_ns(&self, ns: u64) {
        self.0.record(ns.into_f64() / 1e9);
    }
}

/// Adapts a `prometheus` series to the handle traits of the `metrics` crate.
struct HandleAdapter<T>(T);

impl CounterFn for HandleAdapter<prometheus::IntCounter> {
    fn increment(&self, value: u64) {
        self.0.inc_by(value);
    }

    fn absolute(&self, value: u64) {
        self.0.inc_by(value.saturating_sub(self.0.get()));
    }
}

impl GaugeFn for HandleAdapter<prometheus::Gauge> {
    fn increment(&self, value: f64) {
        self.0.add(value);
    }

    fn decrement(&self, value: f64) {
        self.0.sub(value);
    }

    fn set(&self, value: f64) {
        self.0.set(value);
    }
}

impl HistogramFn for HandleAdapter<prometheus::Histogram> {
    fn record(&self, value: f64) {
        self.0.observe(value);
    }
}

macro_rules! series {
    ($($series:ident: $kind:literal in $family:ident by $options:ident as $handle:expr, begins: $begins:literal;)+) => {$(
        impl Series for $series {
            type Family = $family;

            const KIND: &'static str = $kind;
            const BEGINS: bool = $begins;

            fn family(about: &MetricDescription) -> Result<$family> {
                register_family($family::new(about.$options(), about.labels)?)
            }

            fn new(one: <$family as Family>::One) -> Self {
                Self($handle(one))
            }
        }
    )+};
}

series! {
    Counter: "counter" in IntCounterVec by options as |one| metrics::Counter::from_arc(Arc::new(HandleAdapter(one))), begins: true;
    Seconds: "counter" in CounterVec by options as identity, begins: true;
    Gauge: "gauge" in GaugeVec by options as |one| metrics::Gauge::from_arc(Arc::new(HandleAdapter(one))), begins: false;
    Histogram: "histogram" in HistogramVec by histogram_options as |one| metrics::Histogram::from_arc(Arc::new(HandleAdapter(one))), begins: true;
}

/// A metric without labels has one series.
impl<S: Series> MetricShape for S {
    const KIND: &'static str = <S as Series>::KIND;
    const STARTS_AT_ZERO: bool = <S as Series>::BEGINS;

    fn register(description: &MetricDescription) -> Result<Self> {
        S::of(&S::family(description)?, &[])
    }
}

/// A value that can be stored in a gauge.
pub trait GaugeValue {
    fn into_f64(self) -> f64;
}

impl GaugeValue for f64 {
    fn into_f64(self) -> f64 {
        self
    }
}

impl GaugeValue for bool {
    fn into_f64(self) -> f64 {
        f64::from(u8::from(self))
    }
}

impl GaugeValue for u32 {
    fn into_f64(self) -> f64 {
        self.into()
    }
}

#[expect(clippy::cast_precision_loss, reason = "Prometheus values are always floats")]
impl GaugeValue for u64 {
    fn into_f64(self) -> f64 {
        self as f64
    }
}

#[expect(clippy::cast_precision_loss, reason = "Prometheus values are always floats")]
impl GaugeValue for usize {
    fn into_f64(self) -> f64 {
        self as f64
    }
}
