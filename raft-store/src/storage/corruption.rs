//! The error type for corrupt stored data. It carries only a description for logs and operators,
//! because callers handle all corruption the same way.

use std::error::Error;
use std::fmt;

#[derive(Debug)]
pub(crate) struct Corruption(String);

impl Corruption {
    pub(crate) fn new(description: impl Into<String>) -> Self {
        Self(description.into())
    }

    pub(crate) fn from_sled(error: &sled::Error) -> Self {
        Self(format!("sled: {error}"))
    }
}

impl<E: Error> From<E> for Corruption {
    fn from(error: E) -> Self {
        Self(error.to_string())
    }
}

impl fmt::Display for Corruption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
