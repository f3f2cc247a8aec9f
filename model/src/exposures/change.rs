//! What follows when a slot is in other hands.

use model_types::{KeyId, NodeId};
use serde::{Deserialize, Serialize};

use crate::keys::NextVersion;
use crate::machine::changes;
use crate::members::Member;

changes! {
    /// What follows when a slot is in other hands.
    ExposureChange {
        EvictLost -> Member,
        RotateExposed -> (),
    }
}

impl ExposureChange {
    /// The oldest format of the state in which it may be applied.
    pub(crate) fn format(&self) -> u16 {
        match self {
            Self::EvictLost(_) | Self::RotateExposed(_) => 3,
        }
    }

    /// Whether it is taken in while the disk is nearly full: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        match self {
            Self::EvictLost(_) => true,
            Self::RotateExposed(_) => false,
        }
    }

    /// Whether it brings text of its proposer.
    pub(crate) fn brings_text(&self) -> bool {
        match self {
            Self::EvictLost(_) | Self::RotateExposed(_) => false,
        }
    }
}

/// The node is no member any more, and what its slot could open is exposed.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct EvictLost {
    pub node: NodeId,
    /// The keys there are, to be looked at by `RotateExposed`.
    pub keys: u64,
}

/// Rotates the keys whose primary version the lost slot of `node` could open, up to one in the order
/// of their ids; `None` says that there are no more. `passed` were looked at.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RotateExposed {
    pub node: NodeId,
    pub upto: Option<KeyId>,
    pub passed: u64,
    pub items: Vec<NextVersion>,
}
