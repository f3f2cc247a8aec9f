//! The messages with which a member announces its peer address.

use model_types::NodeId;
use serde::{Deserialize, Serialize};

/// A random ID that each process generates at startup.
pub(crate) type ProcessId = [u8; 16];

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct AddressAnnouncement {
    /// The sender's node ID. An outdated receiver could otherwise mistake the sender for a removed
    /// member that used the same HSM.
    pub(crate) node: NodeId,
    pub(crate) process: ProcessId,
    pub(crate) peer_address: String,
}

/// The result of verifying a member's announced address.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) enum AddressCheck {
    Reached,
    NotReached,
    /// Another process with this member's identity is still running at the previous address.
    Duplicate,
}
