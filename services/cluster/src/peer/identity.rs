//! The TLS identity with which this node authenticates to other members.

use std::sync::Arc;

use hsm::Slot;
use transport::SignError;

use crate::membership::roster::Roster;

/// Signs with the node's identity key in the HSM slot, or with an in-memory fallback (delegate) key
/// while the HSM is unavailable.
#[derive(Debug)]
pub struct SlotIdentity {
    slot: Slot,
    spki: Vec<u8>,
    /// Provides the in-memory fallback key that authenticates this node during HSM outages. `None`
    /// until the node is a cluster member.
    roster: Option<Arc<Roster>>,
}

impl SlotIdentity {
    /// Creates the identity. `spki` is the public identity key returned by `Slot::node_keys`.
    pub fn new(slot: Slot, spki: Vec<u8>) -> Self {
        Self { slot, spki, roster: None }
    }

    /// Lets this node authenticate to its peers with an in-memory fallback (delegate) key while its
    /// HSM is unavailable.
    #[must_use]
    pub fn with_delegates(self, roster: Arc<Roster>) -> Self {
        Self { roster: Some(roster), ..self }
    }
}

impl transport::Identity for SlotIdentity {
    fn spki(&self) -> &[u8] {
        &self.spki
    }

    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, SignError> {
        self.slot.sign_blocking(message).map_err(|error| SignError(error.to_string()))
    }

    fn delegate(&self) -> Option<Arc<dyn transport::Identity>> {
        let is_hsm_down = !self.slot.health().borrow().is_healthy();
        self.roster.as_ref().filter(|_| is_hsm_down)?.delegates().identity()
    }
}
