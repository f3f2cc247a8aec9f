//! Transport errors. Their variants tell the caller whether the peer may have processed a request.

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::channel::NodeId;

/// An error from a call to a peer.
#[derive(Clone, Debug, Error)]
pub enum CallError {
    /// The request was definitely not processed, so it is safe to resend to any member.
    #[error("the request was not sent: {0}")]
    NotSent(#[from] NotSent),
    /// The request was sent but no response arrived. The peer may have processed it, or may still
    /// do so.
    #[error("the outcome is unknown: {0}")]
    Unknown(#[from] ResponseLost),
    /// The peer rejected the request.
    #[error("the peer refused: {0}")]
    Rejected(#[from] PeerRejection),
}

/// Why a request never reached the peer's service.
#[derive(Clone, Debug, Error)]
pub enum NotSent {
    #[error("node {0} is not a known member")]
    NoSuchNode(NodeId),
    #[error("could not connect to {address}: {cause}")]
    Connect {
        address: String,
        cause: String,
        /// Whether the host responded that nothing listens on the port.
        is_refused: bool,
    },
    #[error("the handshake with {address} failed: {cause}")]
    Handshake { address: String, cause: String },
    #[error("{0} presented a key that does not belong to the expected member")]
    WrongKey(String),
    #[error("{0} does not accept this node's key")]
    NotAdmitted(String),
    #[error(
        "{address} does not support {protocol}: it is not a peer address, or runs another version"
    )]
    Version { address: String, protocol: &'static str },
    #[error("the deadline passed")]
    Deadline,
    #[error("the connection was closed")]
    Closed,
    #[error("the request has {bytes} bytes, but must not exceed {max}")]
    TooLarge { bytes: usize, max: usize },
    #[error("the snapshot channel carries uploads, not calls")]
    WrongChannel,
}

/// Why a request that was sent got no response.
#[derive(Clone, Debug, Error)]
pub enum ResponseLost {
    #[error("no answer before the deadline")]
    Deadline,
    #[error("the connection was lost: {0}")]
    Connection(String),
    #[error("the peer failed while processing it")]
    PeerFailed,
    #[error("the source of the upload failed: {0}")]
    Source(String),
}

/// A peer's reason for rejecting a request without processing it. Sent between nodes, so add new
/// variants only at the end.
#[derive(Clone, Debug, Deserialize, Error, PartialEq, Eq, Serialize)]
pub enum PeerRejection {
    #[error("too many calls at a time")]
    Busy,
    #[error("denied: {0}")]
    Denied(String),
    #[error("invalid request: {0}")]
    Invalid(String),
    #[error("unavailable: {0}")]
    Unavailable(String),
    #[error("its disk is nearly full")]
    StorageFull,
}

/// Why an upload ended early.
#[derive(Clone, Debug, Error)]
pub enum UploadAborted {
    #[error("the sender disconnected: {0}")]
    Disconnected(String),
    #[error("the sender is no longer a member")]
    Removed,
    #[error("this node is stopping")]
    Stopping,
}

/// The node's identity key failed to sign a handshake.
#[derive(Clone, Debug, Error)]
#[error("the identity key could not sign: {0}")]
pub struct SignError(pub String);

/// The identity key or the options of the transport are invalid.
#[derive(Debug, Error)]
pub enum SetupError {
    #[error(
        "the identity's public key must be a P-256 SubjectPublicKeyInfo with an uncompressed \
         point"
    )]
    Identity,
    #[error("{0}")]
    Options(&'static str),
    #[error("TLS: {0}")]
    Tls(#[from] rustls::Error),
}
