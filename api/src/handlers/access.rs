//! Handlers for authentication and access control.

pub(crate) mod access_keys;
pub(crate) mod approvals;
pub(crate) mod auth;
pub(crate) mod bindings;
pub(crate) mod client_certificates;
pub(crate) mod grants;
pub(crate) mod issuers;
pub(crate) mod machines;
pub(crate) mod namespaces;
pub(crate) mod policies;
pub(crate) mod restored;
pub(crate) mod tokens;
