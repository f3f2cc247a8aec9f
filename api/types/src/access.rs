//! Requests and responses for authentication and access control.

pub(crate) mod access_key;
pub(crate) mod approval;
pub(crate) mod auth;
pub(crate) mod binding;
pub(crate) mod client_certificate;
pub(crate) mod grant;
pub(crate) mod issuer;
pub(crate) mod machine;
pub(crate) mod namespace;
pub(crate) mod policy;
pub(crate) mod token;
