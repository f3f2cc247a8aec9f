//! Connections between members: mutual TLS 1.3 on raw public keys (RFC 7250), divided into four
//! lanes.
//!
//! Each side proves an ECDSA P-256 key whose private half stays where [`Identity`] keeps it, or a
//! delegate of that key while it cannot sign. The [`Roster`] decides who is admitted, at the handshake and again at each request. So a removed
//! member is refused at once, whatever connections it still has.
//!
//! Each lane has its own connections, so traffic on one lane never delays another. The lanes raft,
//! forward and join carry calls, many at a time on one connection. The lane snapshot carries one
//! upload per connection.
//!
//! [`CallError`] tells the caller what it may conclude, and all code above relies on it: `NotSent`
//! and `Refused` are definite, `Unknown` is not.
//!
//! Deliberately not here: retries of requests that may have been processed, names and certificates,
//! and any knowledge of what the bytes mean. A node's key also signs things other than handshakes:
//! no such statement may begin with 64 spaces, because that prefix marks a TLS 1.3 signature (RFC
//! 8446 section 4.4.3).

#![forbid(unsafe_code)]

mod connection;
mod dial;
mod error;
mod frame;
mod heard;
mod identity;
mod incoming;
mod lane;
mod link;
mod local;
mod memory_key;
mod options;
mod peers;
mod pool;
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
mod upload;

pub use bytes::Bytes;
pub use futures_util::future::BoxFuture;
pub use tokio_util::sync::CancellationToken;

pub use crate::error::{CallError, Lost, NotSent, Refusal, SetupError, SignError, UploadCut};
pub use crate::identity::{Identity, Roster};
pub use crate::incoming::Incoming;
pub use crate::lane::{Caller, Lane, NodeId};
pub use crate::link::ByteStream;
pub use crate::memory_key::{MemoryKey, is_signed};
pub use crate::options::{Options, Pace};
pub use crate::peers::{Introduction, Peers};
pub use crate::service::Service;
pub use crate::transport::Listener;
