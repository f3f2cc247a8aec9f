//! Who a node is, and who else is admitted. The caller implements both traits.

use std::sync::Arc;

use crate::error::SignError;
use crate::lane::NodeId;

/// This node's key.
pub trait Identity: Send + Sync + 'static {
    /// The public half: a `SubjectPublicKeyInfo` in DER (RFC 5480), P-256, point uncompressed.
    fn spki(&self) -> &[u8];
    /// Signs with ECDSA P-256 over SHA-256 and returns ASN.1 DER. May block: that delays one
    /// handshake and nothing else.
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, SignError>;
    /// The key to prove in place of this one, while this one cannot sign.
    fn delegate(&self) -> Option<Arc<dyn Identity>> {
        None
    }
}

/// The members that are admitted *now*. Called at each handshake and each request, so it must be
/// fast.
pub trait Roster: Send + Sync + 'static {
    /// Whose key this is, or whose delegate.
    fn node(&self, spki: &[u8]) -> Option<NodeId>;
    /// A member's own key.
    fn spki(&self, node: NodeId) -> Option<Vec<u8>>;
    /// Where the members are. Connections from there do not compete with those of strangers.
    fn addresses(&self) -> Vec<String> {
        Vec::new()
    }
}
