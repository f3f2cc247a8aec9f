//! The error type for corrupt stored data. It carries only a description for logs and operators,
//! because callers handle all corruption the same way.

use std::error::Error;
use std::fmt;

#[derive(Debug)]
pub(crate) struct Damage(String);

impl Damage {
    pub(crate) fn new(what: impl Into<String>) -> Self {
        Self(what.into())
    }

    pub(crate) fn of_sled(error: &sled::Error) -> Self {
        Self(format!("sled: {error}"))
    }
}

impl<E: Error> From<E> for Damage {
    fn from(error: E) -> Self {
        Self(error.to_string())
    }
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
