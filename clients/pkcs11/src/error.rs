//! A PKCS#11 return code, together with the cause that only the log file can show.

use std::fmt;

use cryptoki_sys::CK_RV;

pub(crate) type Result<T> = std::result::Result<T, Error>;

#[derive(Debug)]
pub(crate) struct Error {
    pub(crate) code: CK_RV,
    pub(crate) code_name: &'static str,
    /// Empty if the code says everything. Such errors are routine, and are not logged.
    pub(crate) cause: String,
    /// Set if the cluster rejected a request.
    pub(crate) problem: Option<wire::Code>,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code_name, self.cause)
    }
}

/// Builds an [`Error`] from the name of a return code and, optionally, the arguments of `format!`.
macro_rules! error {
    ($code:ident) => { $crate::error::error!($code, "") };
    ($code:ident, $($cause:tt)+) => {
        $crate::error::Error {
            code: cryptoki_sys::$code,
            code_name: stringify!($code),
            cause: format!($($cause)+),
            problem: None,
        }
    };
}

/// Returns the error that [`error!`] builds unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $($error:tt)+) => {
        let holds: bool = $condition;
        if !holds {
            return Err($crate::error::error!($($error)+));
        }
    };
}

pub(crate) use {ensure, error};
