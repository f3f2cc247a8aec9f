//! Metrics whose series are added and removed at run time.

use std::fmt;

use prometheus::Result;

use crate::metric::{MetricDescription, MetricShape};
use crate::series::{Family, Series};

/// A metric whose label values are only known at run time. To bound cardinality, the values must
/// not be under the control of API callers. It can also be declared without labels, to get a single
/// series that can be removed from `/metrics` again.
pub struct DynamicVec<S: Series>(S::Family);

impl<S: Series> DynamicVec<S> {
    /// Returns the series for these label values, creating it if needed. Each call does a lookup,
    /// so cache the result on hot paths.
    pub fn of(&self, label_values: &[&str]) -> S {
        S::of(&self.0, label_values).expect("each label has a value")
    }

    /// Stops exporting the series with these label values.
    pub fn remove(&self, label_values: &[&str]) {
        self.0.remove_child(label_values);
    }
}

impl<S: Series> MetricShape for DynamicVec<S> {
    const KIND: &'static str = <S as Series>::KIND;
    const STARTS_AT_ZERO: bool = false;

    fn register(description: &MetricDescription) -> Result<Self> {
        S::family(description).map(Self)
    }
}

impl<S: Series> fmt::Debug for DynamicVec<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DynamicVec(..)")
    }
}
