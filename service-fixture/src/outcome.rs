//! Results as short codes, which tables of expectations can list.

use decision::Error;

/// Implemented by the result of every request.
pub trait Outcome {
    fn error(&self) -> Option<&Error>;

    /// `ok`, `unauthenticated`, or the reason that the audit log records for the error.
    #[track_caller]
    fn code(&self) -> &'static str {
        match self.error() {
            None => "ok",
            Some(Error::Unauthenticated) => "unauthenticated",
            Some(error) => error.reason().unwrap_or_else(|| panic!("no final result: {error:?}")),
        }
    }

    #[track_caller]
    fn assert_code(&self, expected: &str) {
        assert_eq!(self.code(), expected, "{:?}", self.error());
    }

    /// Also checks that the error message contains `text`.
    #[track_caller]
    fn assert_error(&self, expected: &str, text: &str) {
        self.assert_code(expected);
        let message = self.error().map(Error::to_string).unwrap_or_default();
        assert!(message.contains(text), "{message:?} must contain {text:?}");
    }
}

impl<T> Outcome for Result<T, Error> {
    fn error(&self) -> Option<&Error> {
        self.as_ref().err()
    }
}
