//! Who may do what: the verbs that give and take access, and those that explain it.
//!
//! A request is decided in `decision`. This service changes what is decided on, and keeps everybody below the
//! ceiling: nobody gives to his own person what he does not hold.
//!
//! Deliberately absent: slots and key bytes. No change of access needs an HSM.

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
