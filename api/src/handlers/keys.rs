//! Handlers for keys and cryptographic operations.

pub(crate) mod agreement;
pub(crate) mod aliases;
pub(crate) mod attributes;
pub(crate) mod encryption;
pub(crate) mod inventory;
pub(crate) mod jwt;
pub(crate) mod lifecycle;
pub(crate) mod link;
pub(crate) mod manage;
pub(crate) mod public;
pub(crate) mod raw;
pub(crate) mod signing;
pub(crate) mod transfer;
pub(crate) mod versions;
