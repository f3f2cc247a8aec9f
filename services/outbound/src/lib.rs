//! What a node sends out by itself: records of the audit log to sinks, checkpoints to witnesses, and questions to
//! issuers.
//!
//! Callers of the API choose where that goes, so the node's configuration bounds it: [`Hosts`] and [`Folder`].
//! Every attempt has a time limit, and no error repeats what the other side said, except the start of a
//! sink's reason for rejecting a batch.
//!
//! Deliberately absent: the state, and trying again. The caller knows what is to be sent, and when.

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
