//! Where a member is, told by the member itself.

use model_types::NodeId;
use serde::{Deserialize, Serialize};

/// Drawn by each process anew.
pub(crate) type ProcessId = [u8; 16];

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct Here {
    /// Who says so, by its own state: whoever was away may take a new member for the one before it in its slot.
    pub(crate) node: NodeId,
    pub(crate) process: ProcessId,
    pub(crate) peer_address: String,
}

/// What the other member found.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) enum Located {
    Reached,
    NotReached,
    /// Another process answers as this member, where it was before.
    Copy,
}
