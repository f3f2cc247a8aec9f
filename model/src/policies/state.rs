//! The stored form of a Cedar access policy.

use model_types::{MachineId, Revision};
use serde::{Deserialize, Serialize};

/// A stored Cedar policy. Its scope and id are in its storage key and are not repeated here, so
/// that the longest allowed policy text fits within the record size limit.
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
