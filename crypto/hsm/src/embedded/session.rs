//! The embedded token's software implementation of the `Session` trait.

use std::sync::{Arc, Mutex};

use crypto::{Sealed, SecretBytes};

use super::contents::NodeSecrets;
use super::node::Node;
use super::state::State;
use crate::contract::Session;
use crate::error::HsmError;
use crate::fault::Fault;
use crate::kek::memory_kek::{self, MemoryKek};
use crate::keys::{KekId, MadeEpoch, NodeKeys};
use crate::lock::lock;

pub(super) struct EmbeddedSession(Arc<Mutex<State>>);

impl EmbeddedSession {
    pub(super) fn new(state: Arc<Mutex<State>>) -> Self {
        Self(state)
    }

    fn node(&self, name: &str) -> Result<Arc<Node>, Fault> {
        lock(&self.0).node(name).ok_or(Fault::Final(HsmError::NoIdentity))
    }

    fn kek(&self, kek: KekId) -> Result<Arc<MemoryKek>, Fault> {
        lock(&self.0).kek(kek).ok_or(Fault::Final(HsmError::NoSuchKek(kek)))
    }
}

impl Session for EmbeddedSession {
    fn node_keys(&mut self, name: &str) -> Result<NodeKeys, Fault> {
        if let Ok(node) = self.node(name) {
            return Ok(node.public());
        }
        // Generate the RSA key without holding the lock, so that other calls can continue.
        let secrets = NodeSecrets::generate()?;
        let node = Arc::new(Node::new(&secrets)?);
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

    fn make_epoch(&mut self, kek: KekId, recipients: &[Vec<u8>]) -> Result<MadeEpoch, Fault> {
        memory_kek::make_epoch(kek, &self.random(32)?, recipients)
    }

    fn accept_share(
        &mut self,
        name: &str,
        kek: KekId,
        share: &[u8],
        canary: &[u8],
    ) -> Result<(), Fault> {
        if let Ok(held) = self.kek(kek) {
            return held.check(kek, canary);
        }
        let key = self.node(name)?.unwrap_share(share)?;
        let accepted = MemoryKek::new(&key)?;
        accepted.check(kek, canary)?;
        lock(&self.0).add_kek(kek, &key, accepted)
    }

    fn holds(&mut self, kek: KekId) -> Result<bool, Fault> {
        Ok(lock(&self.0).kek(kek).is_some())
    }

    fn forget(&mut self, kek: KekId) -> Result<(), Fault> {
        lock(&self.0).remove_kek(kek)
    }

    fn wrap(&mut self, kek: KekId, key: &SecretBytes, aad: &[u8]) -> Result<Sealed, Fault> {
        self.kek(kek)?.seal(key, aad)
    }

    fn unwrap(&mut self, kek: KekId, sealed: &Sealed, aad: &[u8]) -> Result<SecretBytes, Fault> {
        self.kek(kek)?.open(sealed, aad)
    }

    fn random(&mut self, length: usize) -> Result<SecretBytes, Fault> {
        SecretBytes::random(length)
            .map_err(|error| Fault::Final(HsmError::Device(error.to_string())))
    }

    fn has_identity(&mut self, name: &str) -> Result<bool, Fault> {
        Ok(lock(&self.0).node(name).is_some())
    }
}
