//! Test doubles for other crates: an in-memory node key, member list and network.

mod memory;

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};

pub use self::memory::{MemoryListener, MemoryNetwork};
use crate::channel::NodeId;
use crate::error::SignError;
use crate::identity::{Identity, Roster};
use crate::memory_key::MemoryKey;

/// A node identity whose key is in memory instead of an HSM. Clones share the key.
#[derive(Clone, Debug)]
pub struct SoftwareIdentity(MemoryKey);

impl SoftwareIdentity {
    pub fn generate() -> Self {
        Self(MemoryKey::generate().expect("the system has randomness"))
    }
}

impl Identity for SoftwareIdentity {
    fn spki(&self) -> &[u8] {
        self.0.spki()
    }

    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, SignError> {
        self.0.sign(message)
    }
}

/// A member list that tests edit directly. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct FixedRoster(Arc<RwLock<BTreeMap<NodeId, Vec<u8>>>>);

impl FixedRoster {
    pub fn new<'a>(members: impl IntoIterator<Item = (NodeId, &'a SoftwareIdentity)>) -> Self {
        let roster = Self::default();
        for (node, identity) in members {
            roster.admit(node, identity.spki());
        }
        roster
    }

    /// Adds a member with this public key, or replaces its key.
    pub fn admit(&self, node: NodeId, spki: &[u8]) {
        self.0.write().unwrap_or_else(PoisonError::into_inner).insert(node, spki.to_vec());
    }

    pub fn remove(&self, node: NodeId) {
        self.0.write().unwrap_or_else(PoisonError::into_inner).remove(&node);
    }
}

impl Roster for FixedRoster {
    fn node(&self, spki: &[u8]) -> Option<NodeId> {
        let members = self.0.read().unwrap_or_else(PoisonError::into_inner);
        members.iter().find(|(_, known)| *known == spki).map(|(node, _)| *node)
    }

    fn spki(&self, node: NodeId) -> Option<Vec<u8>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).get(&node).cloned()
    }
}
