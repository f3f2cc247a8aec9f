//! Issues and revokes tokens, sessions and machine secrets.

pub(crate) mod tokens;
pub(crate) mod machines;
pub(crate) mod tokens;
pub(crate) mod sessions;
pub(crate) mod revocations;
pub(crate) mod recovery;
pub(crate) mod machines;
pub(crate) mod login;

