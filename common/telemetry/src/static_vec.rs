//! Metrics whose label values are known at compile time.

use std::fmt;
use std::marker::PhantomData;
use std::ops::Index;

use prometheus::Result;

use crate::label::Labels;
use crate::metric::{MetricDescription, MetricShape};
use crate::series::Series;

/// A metric with one series per combination of label values: `CALLS[(operation, outcome)].inc()`.
pub struct StaticVec<L, S> {
    series: Box<[S]>,
    labels: PhantomData<fn(L)>,
}

impl<L: Labels, S: Series> MetricShape for StaticVec<L, S> {
    const KIND: &'static str = <S as Series>::KIND;
    const LABELS: &'static [&'static str] = L::NAMES;
    const STARTS_AT_ZERO: bool = <S as Series>::BEGINS;

    fn register(description: &MetricDescription) -> Result<Self> {
        let family = S::family(description)?;
        let series =
            L::all().map(|label_values| S::of(&family, &label_values)).collect::<Result<_>>()?;
        Ok(Self { series, labels: PhantomData })
    }
}

impl<L, S> StaticVec<L, S> {
    /// The series in the order of [`Labels::all`].
    pub fn all_series(&self) -> &[S] {
        &self.series
    }
}

impl<L: Labels, S> Index<L> for StaticVec<L, S> {
    type Output = S;

    fn index(&self, labels: L) -> &S {
        &self.series[labels.series_index()]
    }
}

impl<L, S> fmt::Debug for StaticVec<L, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StaticVec").field("series", &self.series.len()).finish_non_exhaustive()
    }
}
