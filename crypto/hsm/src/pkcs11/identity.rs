//! Signs with the ECDSA key that identifies this node, and caches that key's PKCS#11 handle.

use cryptoki::mechanism::Mechanism;
use cryptoki::object::ObjectHandle;

use super::faults::{classify, is_stale};
use super::objects::TokenObjects;
use super::templates::node_key::NodeKeyRole;
use crate::fault::Fault;
use crate::spki;

#[derive(Default)]
pub(super) struct IdentityKey {
    /// The cached handle of the identity key, and the name of the node that owns it.
    handle: Option<(String, ObjectHandle)>,
}

impl IdentityKey {
    /// Signs a digest with ECDSA and returns ASN.1 DER. If the cached handle is stale, looks the
    /// key up again and retries once.
    pub(super) fn sign(
        &mut self,
        objects: &TokenObjects,
        name: &str,
        digest: &[u8],
    ) -> Result<Vec<u8>, Fault> {
        let sign = |key| objects.raw().sign(&Mechanism::Ecdsa, key, digest);
        let mut signature = sign(self.handle(objects, name)?);
        if signature.as_ref().is_err_and(is_stale) {
            self.handle = None;
            signature = sign(self.handle(objects, name)?);
        }
        signature.map(|raw| spki::ecdsa_signature(&raw)).map_err(|error| classify(&error))
    }

    fn handle(&mut self, objects: &TokenObjects, name: &str) -> Result<ObjectHandle, Fault> {
        match &self.handle {
            Some((known, handle)) if known == name => Ok(*handle),
            Some(_) | None => {
                let handle = objects.private_key(NodeKeyRole::Identity, name)?;
                self.handle = Some((name.to_owned(), handle));
                Ok(handle)
            }
        }
    }
}
