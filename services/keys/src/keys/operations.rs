//! Cryptographic operations with keys, and the version selection and unwrapping that they share.

pub(super) mod agree;
pub(super) mod certificates;
pub(super) mod cost;
pub(super) mod data_key;
pub(super) mod decrypt;
mod derivation;
pub(super) mod encrypt;
pub(super) mod export;
pub(super) mod key_access;
pub(super) mod mac;
pub(super) mod perform;
pub(super) mod raw;
pub(super) mod reencrypt;
pub(super) mod restrictions;
pub(super) mod select_versions;
pub(super) mod sign;
pub(super) mod wrap;
pub(super) mod xks;
