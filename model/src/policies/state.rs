//! The record of a policy.

use model_types::{MachineId, Revision};
use serde::{Deserialize, Serialize};

/// A stored Cedar policy. Its scope and id are only in the storage key, which leaves room for the
/// longest allowed text.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Policy {
    pub revision: Revision,
    pub text: String,
    pub description: String,
}

impl Policy {
    /// Returns the machine identities that the policy text mentions.
    pub fn machines(&self) -> impl Iterator<Item = MachineId> + use<'_> {
        self.text.split("machine/").skip(1).filter_map(|rest| MachineId::parse(rest.get(..32)?))
    }
}
