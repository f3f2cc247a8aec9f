//! A violation of an architecture rule, with its location.

use std::fmt;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Finding {
    /// A path relative to the root of the checkout.
    file: String,
    /// The 1-based line number of the violation, or `None` if it concerns the whole file.
    line: Option<usize>,
    message: String,
}

impl Finding {
    pub(super) fn in_file(file: &str, message: impl Into<String>) -> Self {
        Self { file: file.to_owned(), line: None, message: message.into() }
    }

    pub(super) fn at(file: &str, line: usize, message: impl Into<String>) -> Self {
        Self { file: file.to_owned(), line: Some(line), message: message.into() }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "{}:{line}: {}", self.file, self.message),
            None => write!(f, "{}: {}", self.file, self.message),
        }
    }
}
