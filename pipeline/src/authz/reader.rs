//! Passes a service's closure through the pipeline without its type, so that authentication and
//! authorization are compiled once instead of once for each closure.

use crate::{AuthorizationContext, Error};

/// Reads the data that a request needs from the view on which it is authorized.
pub(crate) type Reader<'a> =
    &'a mut (dyn FnMut(&AuthorizationContext<'_>) -> Result<(), Error> + Send + 'a);

/// Holds the result of a closure that runs as a [`Reader`].
pub(crate) struct ReadResult<T>(Option<T>);

impl<T: Send> ReadResult<T> {
    pub(crate) fn new() -> Self {
        Self(None)
    }

    /// Returns a reader that runs `read` and keeps its result. It must be called at most once.
    pub(crate) fn reader(
        &mut self,
        read: impl FnOnce(&AuthorizationContext<'_>) -> Result<T, Error> + Send,
    ) -> impl FnMut(&AuthorizationContext<'_>) -> Result<(), Error> + Send {
        let mut read = Some(read);
        move |authz| match read.take() {
            Some(read) => self.store(read(authz)),
            None => unreachable!("an authorization reads once"),
        }
    }

    /// Keeps the value of a successful result. A reader that may run twice calls this directly.
    pub(crate) fn store(&mut self, result: Result<T, Error>) -> Result<(), Error> {
        self.0 = Some(result?);
        Ok(())
    }

    /// Returns the result. The authorization that ran the reader must have succeeded.
    pub(crate) fn into_value(self) -> T {
        self.0.expect("an authorization succeeds only if its reader did")
    }
}
