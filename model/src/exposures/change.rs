//! Commands that respond to a lost or stolen HSM.

use model_types::{KeyId, NodeId};
use serde::{Deserialize, Serialize};

use crate::keys::NextVersion;
use crate::machine::changes;
use crate::members::Member;

changes! {
    /// A change in response to a lost or stolen HSM.
    ExposureChange {
        EvictLost -> Member,
        RotateExposed -> (),
    }
}

impl ExposureChange {
    /// Returns the version of the replicated state's format that introduced this change. The
    /// cluster must be upgraded to at least that version before the change is accepted.
    pub(crate) fn format(&self) -> u16 {
        match self {
            Self::EvictLost(_) | Self::RotateExposed(_) => 3,
        }
    }

    /// Whether this change is allowed on a nearly full disk: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        match self {
            Self::EvictLost(_) => true,
            Self::RotateExposed(_) => false,
        }
    }

    /// Whether this change stores text supplied by a client. If so, the state machine checks that
    /// the records it writes stay within the size limit.
    pub(crate) fn stores_caller_text(&self) -> bool {
        match self {
            Self::EvictLost(_) | Self::RotateExposed(_) => false,
        }
    }
}

/// Removes a node whose HSM was lost, and marks every key version that the HSM could unwrap as
/// exposed.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct EvictLost {
    pub node: NodeId,
    /// The total number of keys to examine when `RotateExposed` commands later rotate those that
    /// the lost HSM could unwrap.
    pub keys: u64,
}

/// Rotates a batch of keys whose primary version the lost HSM of `node` could unwrap.
///
/// Keys are scanned in id order. `upto` is the batch's last id, or `None` when the scan is
/// complete. `passed` is the number of keys examined.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RotateExposed {
    pub node: NodeId,
    pub upto: Option<KeyId>,
    pub passed: u64,
    pub items: Vec<NextVersion>,
}
