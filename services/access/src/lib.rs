//! The access service manages tokens, sessions, machines, issuers, role bindings, policies and
//! namespaces, and explains access decisions.
//!
//! The `pipeline` crate authorizes requests. This service changes the data that authorization
//! reads, and prevents callers from granting themselves permissions that they do not have.
//!
//! The service has no access to HSM slots or key material, so access changes work without an HSM.

#![forbid(unsafe_code)]

mod bindings;
mod ceiling;
mod explain;
mod fetch;
mod given;
mod issuers;
mod kubernetes;
mod login;
mod machines;
pub mod messages;
mod metrics;
mod namespaces;
mod policies;
mod recovery;
mod replay;
mod reviews;
mod revocations;
mod service;
mod sessions;
mod shown;
mod tokens;
mod upkeep;
mod who_can;

pub use login::Shown;
pub use metrics::METRICS;
pub use recovery::Recovery;
pub use service::{Access, Kubernetes, Listed, Options};
