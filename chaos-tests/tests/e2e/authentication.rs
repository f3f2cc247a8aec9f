//! Authentication tests: JWTs, client certificates, machine secrets and sessions.

pub(crate) mod certificates;
pub(crate) mod fixture;
pub(crate) mod jwks;
pub(crate) mod jwt;
pub(crate) mod machines;
pub(crate) mod real_providers;
pub(crate) mod service_accounts;
pub(crate) mod sessions;
