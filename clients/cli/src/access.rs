//! Commands for authentication and access control.

pub(crate) mod access_key;
pub(crate) mod approval;
pub(crate) mod approval_rule;
pub(crate) mod binding;
pub(crate) mod client_certificate;
pub(crate) mod explain;
pub(crate) mod grant;
pub(crate) mod issuer;
pub(crate) mod jwt;
pub(crate) mod login;
pub(crate) mod machine;
pub(crate) mod namespace;
pub(crate) mod namespace_scan;
pub(crate) mod pending_request;
pub(crate) mod policy;
pub(crate) mod revocation;
pub(crate) mod session;
pub(crate) mod suspended;
pub(crate) mod token;
