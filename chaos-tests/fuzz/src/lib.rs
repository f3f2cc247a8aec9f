//! Fuzz targets for the parsers of bytes that come from outside.
//!
//! A target panics if a parser does, or if what was accepted is not the same after it is written and read again.
//! `seeds/<target>/` has its corpus: files named `good-*` are accepted, the others are refused.

#![forbid(unsafe_code)]

mod credentials;
mod keys;
mod messages;
mod policies;
mod records;
mod requests;
mod storage;
#[cfg(test)]
mod tests;

/// Says whether the bytes were accepted.
pub type Target = fn(&[u8]) -> bool;

pub const TARGETS: &[(&str, Target)] = &[
    ("ciphertext", messages::ciphertext),
    ("client-chain", credentials::client_chain),
    ("command", records::command),
    ("der", keys::der),
    ("import-blob", messages::import_blob),
    ("jwks", credentials::jwks),
    ("jwt", credentials::jwt),
    ("key-file", keys::key_file),
    ("leaf", records::leaf),
    ("log-record", storage::log_record),
    ("pem", keys::pem),
    ("policy", policies::policy),
    ("public-key", keys::public_key),
    ("request", requests::request),
    ("share", records::share),
    ("snapshot", storage::snapshot),
    ("statement", records::statement),
    ("subject", keys::subject),
    ("wrapped-blob", messages::wrapped_blob),
];
