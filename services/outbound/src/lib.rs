//! Outbound traffic: audit records to sinks, checkpoints to witnesses, and requests to issuers.
//!
//! API callers choose the destinations, so the node's configuration restricts them with [`Hosts`]
//! and [`Folder`]. Every attempt has a timeout. Errors never include the remote response, except
//! for the start of a sink's reason for rejecting a batch.
//!
//! This crate has no access to the replicated state and leaves retries to its callers.

#![forbid(unsafe_code)]

mod batch;
mod error;
mod file;
mod folder;
mod json;
mod otlp;
mod outlet;
mod post;
mod proxy;
mod remote;
mod syslog;
#[cfg(test)]
mod tests;
mod tls;
mod witness;

pub use batch::{Batch, Record};
pub use error::{Undelivered, Unfit};
pub use file::LogFile;
pub use folder::Folder;
pub use outlet::{Outlet, SinkSecrets};
pub use post::Url;
pub use proxy::{NoProxy, Proxy};
pub use remote::{Hosts, Remote};
pub use tls::ClientCertificate;
pub use witness::{Added, add_checkpoint};
