//! Metrics whose label values are known at compile time.

use std::fmt;
use std::marker::PhantomData;
use std::ops::Index;

use prometheus::Result;

use crate::label::Labels;
use crate::metric::{Description, Shape};
use crate::series::Series;

/// A metric with one series per combination of label values: `CALLS[(operation, outcome)].inc()`.
pub struct Each<L, S> {
    series: Box<[S]>,
    labels: PhantomData<fn(L)>,
}

impl<L: Labels, S: Series> Shape for Each<L, S> {
    const KIND: &'static str = <S as Series>::KIND;
    const LABELS: &'static [&'static str] = L::NAMES;
    const BEGINS: bool = <S as Series>::BEGINS;

    fn make(about: &Description) -> Result<Self> {
        let family = S::family(about)?;
        let series = L::all().map(|words| S::of(&family, &words)).collect::<Result<_>>()?;
        Ok(Self { series, labels: PhantomData })
    }
}

impl<L: Labels, S> Index<L> for Each<L, S> {
    type Output = S;

    fn index(&self, labels: L) -> &S {
        &self.series[labels.place()]
    }
}

impl<L, S> fmt::Debug for Each<L, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Each").field("series", &self.series.len()).finish_non_exhaustive()
    }
}
