//! What follows on the succession of a cluster.

use model_types::KeyId;
use serde::{Deserialize, Serialize};

use crate::keys::NextVersion;
use crate::machine::changes;

changes! {
    /// What follows on the succession of a cluster.
    SuccessionChange {
        RotateSucceeded -> (),
    }
}

impl SuccessionChange {
    /// The oldest format of the state in which it may be applied.
    pub(crate) fn format(&self) -> u16 {
        match self {
            Self::RotateSucceeded(_) => 2,
        }
    }

    /// Whether it is taken in while the disk is nearly full: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        match self {
            Self::RotateSucceeded(_) => false,
        }
    }

    /// Whether it brings text of its proposer.
    pub(crate) fn brings_text(&self) -> bool {
        match self {
            Self::RotateSucceeded(_) => false,
        }
    }
}

/// Rotates keys of a cluster that succeeded another, up to this one in the order of their ids;
/// `None` says that there are no more. `passed` were looked at.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RotateSucceeded {
    pub upto: Option<KeyId>,
    pub passed: u64,
    pub items: Vec<NextVersion>,
}
