//! The transit secrets engine.

mod batch;
pub(crate) mod encryption;
pub(crate) mod export;
mod hash_choice;
pub(crate) mod hmac;
pub(crate) mod import;
pub(crate) mod key_type;
pub(crate) mod keys;
pub(crate) mod signing;
pub(crate) mod tools;
