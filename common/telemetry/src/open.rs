//! A metric whose series come and go.

use std::fmt;

use prometheus::Result;

use crate::metric::{Description, Shape};
use crate::series::{Family, Series};

/// The values of its labels are not known beforehand. They must come from a set that no caller can make
/// larger. Without labels it is a series that is there at times.
pub struct Open<S: Series>(S::Family);

impl<S: Series> Open<S> {
    /// A series, which appears now. Looked up each time: keep it where that matters.
    pub fn of(&self, words: &[&str]) -> S {
        S::of(&self.0, words).expect("each label has a value")
    }

    /// Shows a series no more.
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
