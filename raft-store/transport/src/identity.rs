//! Traits through which the application supplies this node's TLS key and the public keys of the
//! cluster's members.

use std::sync::Arc;

use crate::channel::NodeId;
use crate::error::SignError;

/// The key pair with which this node authenticates to its peers.
pub trait Identity: Send + Sync + 'static {
    /// Returns the public key as a DER `SubjectPublicKeyInfo` (RFC 5480) with an uncompressed P-256
    /// point.
    fn spki(&self) -> &[u8];
    /// Signs with ECDSA P-256 over SHA-256 and returns ASN.1 DER. May block: that delays one
    /// handshake and nothing else.
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, SignError>;
    /// Returns a fallback key to use for handshakes while this key cannot sign, for example during
    /// an HSM outage.
    fn delegate(&self) -> Option<Arc<dyn Identity>> {
        None
    }
}

/// The current members and their public keys. It is consulted for every handshake and request, so
/// it must be fast.
pub trait Roster: Send + Sync + 'static {
    /// Returns the member that owns this public key. It can be the member's identity key, or the
    /// fallback key that the member uses for TLS during an HSM outage.
    fn node(&self, spki: &[u8]) -> Option<NodeId>;
    /// Returns a member's public identity key.
    fn spki(&self, node: NodeId) -> Option<Vec<u8>>;
    /// Returns the members' addresses. Handshakes from these hosts have their own limit, so unknown
    /// clients cannot crowd them out.
    fn addresses(&self) -> Vec<String> {
        Vec::new()
    }
}
