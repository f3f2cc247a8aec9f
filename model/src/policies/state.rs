//! The record of a policy.

use model_types::{MachineId, Revision};
use serde::{Deserialize, Serialize};

/// Its scope and its id stand in the key of the record, so that the longest text fits.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Policy {
    pub revision: Revision,
    pub text: String,
    pub description: String,
}

impl Policy {
    /// The machines whose Cedar ids stand in the text.
    pub fn machines(&self) -> impl Iterator<Item = MachineId> + use<'_> {
        self.text.split("machine/").skip(1).filter_map(|rest| MachineId::parse(rest.get(..32)?))
    }
}
