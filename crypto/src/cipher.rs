//! The AEAD ciphers that this crate's formats are built on.

pub(crate) mod detached;
pub(crate) mod gcm;
pub(crate) mod suite;
pub(crate) mod xaes;
