//! DER and PEM encoding.

pub(crate) mod der;
pub(crate) mod pem;
