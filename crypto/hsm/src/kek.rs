//! KEK handling that all token types share.

pub(crate) mod canary;
pub(crate) mod known_keys;
pub(crate) mod memory_kek;
