//! The transport between cluster members: mutual TLS 1.3 with raw public keys (RFC 7250).
//!
//! Each side authenticates with the ECDSA P-256 key behind its [`Identity`], or with an in-memory
//! fallback (delegate) key while the first cannot sign. The [`Roster`] of members is checked at the
//! handshake and on every request, so a removed member is rejected immediately, even on open
//! connections.
//!
//! Traffic is split into four channels with separate connections, so that none delays another. The
//! raft, forward and join channels multiplex calls. The snapshot channel carries one upload per
//! connection.
//!
//! Callers rely on [`CallError`] to know whether a request may have been processed: only `Unknown`
//! means that it may. This crate never retries such requests, uses no names or certificates, and
//! treats payloads as opaque.
//!
//! A node's key also signs statements outside TLS. They must not begin with 64 spaces, the prefix
//! of a TLS 1.3 signature (RFC 8446 section 4.4.3).

#![forbid(unsafe_code)]

mod channel;
mod client;
mod error;
mod frame;
mod identity;
mod incoming;
mod last_seen;
mod link;
mod local;
mod memory_key;
mod options;
mod peers;
mod serve;
mod service;
mod session;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod tls;
mod tls_transport;
mod transport;

pub use bytes::Bytes;
pub use futures_util::future::BoxFuture;
pub use tokio_util::sync::CancellationToken;

pub use crate::channel::{Channel, NodeId, PeerCaller};
pub use crate::error::{
    CallError, NotSent, PeerRejection, ResponseLost, SetupError, SignError, UploadAborted,
};
pub use crate::identity::{Identity, Roster};
pub use crate::incoming::UploadBody;
pub use crate::link::ByteStream;
pub use crate::memory_key::{MemoryKey, is_valid_signature};
pub use crate::options::{Options, UploadTimeouts};
pub use crate::peers::{JoinConnection, Peers};
pub use crate::service::Service;
pub use crate::transport::Listener;
