//! The typed requests that any protocol can dispatch, one struct per [`Action`](model_types::Action).
//!
//! Requests and responses travel between nodes of different releases. Omit a new request field
//! when it has its default (`serde(default, skip_serializing_if)`), so that an older leader still
//! serves what it knows. Give a new response field a default. Add a new request to `registry.rs`.

mod access_keys;
mod agreement;
mod aliases;
mod approvals;
mod attributes;
mod audit;
mod auth;
mod cas;
mod certificates;
mod client_certificates;
mod cluster;
mod declare;
pub(crate) mod defaults;
mod encryption;
pub(crate) mod execute;
mod grants;
mod issuers;
mod key_transfer;
mod keys;
mod machines;
mod members;
mod namespaces;
mod objects;
mod openid_keys;
mod overview;
mod policies;
mod raw;
pub(crate) mod recovery;
pub(crate) mod registry;
mod scheduling;
pub(crate) mod sealing;
mod signing;
mod tagged_keys;
#[cfg(test)]
mod tests;
mod tokens;
mod transit;
mod versions;
mod xks;

pub use self::access_keys::*;
pub use self::agreement::*;
pub use self::aliases::*;
pub use self::approvals::*;
pub use self::audit::*;
pub use self::auth::*;
pub use self::cas::*;
pub use self::certificates::*;
pub use self::client_certificates::*;
pub use self::cluster::*;
pub use self::encryption::*;
pub use self::grants::*;
pub use self::issuers::*;
pub use self::key_transfer::*;
pub use self::keys::*;
pub use self::machines::*;
pub use self::members::*;
pub use self::namespaces::*;
pub use self::objects::*;
pub use self::openid_keys::*;
pub use self::overview::*;
pub use self::policies::*;
pub use self::raw::*;
pub use self::signing::*;
pub use self::tagged_keys::*;
pub use self::tokens::*;
pub use self::transit::*;
pub use self::versions::*;
pub use self::xks::*;
