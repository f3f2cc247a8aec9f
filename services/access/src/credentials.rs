//! Issues and revokes tokens, sessions and machine secrets.

pub(crate) mod access_keys;
mod certificates;
mod derived_sessions;
pub(crate) mod login;
pub(crate) mod machines;
pub(crate) mod recovery;
mod restored;
pub(crate) mod revocations;
pub(crate) mod sessions;
pub(crate) mod token_lookup;
pub(crate) mod tokens;
