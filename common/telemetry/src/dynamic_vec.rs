//! Metrics whose series are added and removed at run time.

use std::fmt;

use prometheus::Result;

use crate::metric::{Description, Shape};
use crate::series::{Family, Series};

/// A metric whose label values are only known at run time. To bound cardinality, the values must
/// not be under the control of API callers. Without labels, this is a single series that may be
/// absent.
pub struct Open<S: Series>(S::Family);

impl<S: Series> Open<S> {
    /// Returns the series for these label values, creating it if needed. Each call does a lookup,
    /// so cache the result on hot paths.
    pub fn of(&self, words: &[&str]) -> S {
        S::of(&self.0, words).expect("each label has a value")
    }

    /// Stops exporting the series with these label values.
    pub fn forget(&self, words: &[&str]) {
        self.0.forget(words);
    }
}

impl<S: Series> Shape for Open<S> {
    const KIND: &'static str = <S as Series>::KIND;
    const BEGINS: bool = false;

    fn make(about: &Description) -> Result<Self> {
        S::family(about).map(Self)
    }
}

impl<S: Series> fmt::Debug for Open<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Open(..)")
    }
}
