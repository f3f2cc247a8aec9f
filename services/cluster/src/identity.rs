//! How this node proves who it is to the other members.

use std::sync::Arc;

use hsm::Slot;
use transport::SignError;

use crate::roster::Roster;

/// The identity key, whose private half stays in the slot; or its delegate, while the slot is away.
#[derive(Debug)]
pub struct SlotIdentity {
    slot: Slot,
    spki: Vec<u8>,
    /// Has the delegate of a member.
    roster: Option<Arc<Roster>>,
}

impl SlotIdentity {
    /// `spki` is what the slot's `node_keys` answered for this node.
    pub fn new(slot: Slot, spki: Vec<u8>) -> Self {
        Self { slot, spki, roster: None }
    }

    /// A member has a delegate, once its identity key signed for one.
    #[must_use]
    pub fn of_member(self, roster: Arc<Roster>) -> Self {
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
        let is_away = !self.slot.health().borrow().is_healthy();
        self.roster.as_ref().filter(|_| is_away)?.delegates().identity()
    }
}
