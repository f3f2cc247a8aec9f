//! The error that the server returns on the admin socket: a message for the user.

use std::error::Error;
use std::fmt;

#[derive(Debug)]
pub(crate) struct AdminError(String);

impl AdminError {
    pub(crate) fn new(message: impl Into<String>) -> Self {
        Self(message.into())
    }
}

impl<E: Error> From<E> for AdminError {
    fn from(error: E) -> Self {
        Self(error.to_string())
    }
}

impl fmt::Display for AdminError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
