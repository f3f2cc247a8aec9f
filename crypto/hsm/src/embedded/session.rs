//! The embedded token's software implementation of the `Session` trait.

use std::sync::{Arc, Mutex};

use crypto::{GcmCiphertext, SecretBytes};

use super::contents::NodeSecrets;
use super::node::NodeKeyPairs;
use super::state::TokenState;
use crate::contract::Session;
use crate::error::HsmError;
use crate::fault::Fault;
use crate::kek::memory_kek::{self, MemoryKek};
use crate::keys::{GeneratedKek, KekId, NodeKeys};
use crate::lock::lock;

pub(super) struct EmbeddedSession(Arc<Mutex<TokenState>>);

impl EmbeddedSession {
    pub(super) fn new(state: Arc<Mutex<TokenState>>) -> Self {
        Self(state)
    }

    fn node(&self, name: &str) -> Result<Arc<NodeKeyPairs>, Fault> {
        lock(&self.0).node(name).ok_or(Fault::Permanent(HsmError::NoIdentity))
    }

    fn kek(&self, kek: KekId) -> Result<Arc<MemoryKek>, Fault> {
        lock(&self.0).kek(kek).ok_or(Fault::Permanent(HsmError::NoSuchKek(kek)))
    }
}

impl Session for EmbeddedSession {
    fn node_keys(&mut self, name: &str) -> Result<NodeKeys, Fault> {
        if let Ok(node) = self.node(name) {
            return Ok(node.public());
        }
        // Generate the RSA key without holding the lock, so that other calls can continue.
        let secrets = NodeSecrets::generate()?;
        let node = Arc::new(NodeKeyPairs::new(&secrets)?);
        let mut state = lock(&self.0);
        if let Some(first) = state.node(name) {
            return Ok(first.public());
        }
        state.add_node(name, secrets, Arc::clone(&node))?;
        Ok(node.public())
    }

    fn sign(&mut self, name: &str, message: &[u8]) -> Result<Vec<u8>, Fault> {
        self.node(name)?.sign(message)
    }

    fn generate_kek(&mut self, kek: KekId, recipients: &[Vec<u8>]) -> Result<GeneratedKek, Fault> {
        memory_kek::generate_kek(kek, &self.random(32)?, recipients)
    }

    fn check_share(
        &mut self,
        name: &str,
        kek: KekId,
        share: &[u8],
        canary: &[u8],
    ) -> Result<(), Fault> {
        MemoryKek::new(&self.node(name)?.unwrap_share(share)?)?.check(kek, canary)
    }

    fn import_kek(
        &mut self,
        name: &str,
        kek: KekId,
        share: &[u8],
        canary: &[u8],
    ) -> Result<(), Fault> {
        if let Ok(existing) = self.kek(kek) {
            return existing.check(kek, canary);
        }
        let key = self.node(name)?.unwrap_share(share)?;
        let accepted = MemoryKek::new(&key)?;
        accepted.check(kek, canary)?;
        lock(&self.0).add_kek(kek, &key, accepted)
    }

    fn has_kek(&mut self, kek: KekId) -> Result<bool, Fault> {
        Ok(lock(&self.0).kek(kek).is_some())
    }

    fn destroy_kek(&mut self, kek: KekId) -> Result<(), Fault> {
        lock(&self.0).remove_kek(kek)
    }

    fn wrap(&mut self, kek: KekId, key: &SecretBytes, aad: &[u8]) -> Result<GcmCiphertext, Fault> {
        self.kek(kek)?.seal(key, aad)
    }

    fn unwrap(
        &mut self,
        kek: KekId,
        sealed: &GcmCiphertext,
        aad: &[u8],
    ) -> Result<SecretBytes, Fault> {
        self.kek(kek)?.open(sealed, aad)
    }

    fn random(&mut self, length: usize) -> Result<SecretBytes, Fault> {
        SecretBytes::random(length)
            .map_err(|error| Fault::Permanent(HsmError::Device(error.to_string())))
    }

    fn has_identity(&mut self, name: &str) -> Result<bool, Fault> {
        Ok(lock(&self.0).node(name).is_some())
    }
}
