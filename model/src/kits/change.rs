//! What can happen to recovery kits.

use model_types::KitId;
use serde::{Deserialize, Serialize};

use super::state::Kit;
use crate::machine::changes;

changes! {
    /// What can happen to recovery kits.
    KitChange {
        PinKit -> Kit,
        DropKit -> Kit,
    }
}

impl KitChange {
    /// The oldest format of the state in which it may be applied.
    pub(crate) fn format(&self) -> u16 {
        match self {
            Self::PinKit(_) | Self::DropKit(_) => 2,
        }
    }

    /// Whether it is taken in while the disk is nearly full: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        match self {
            Self::DropKit(_) => true,
            Self::PinKit(_) => false,
        }
    }

    /// Whether it brings text of its proposer.
    pub(crate) fn brings_text(&self) -> bool {
        match self {
            Self::PinKit(_) => true,
            Self::DropKit(_) => false,
        }
    }
}

/// From the next epoch on the KEK is wrapped to this kit, too.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PinKit {
    pub kit: Kit,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct DropKit {
    pub id: KitId,
}
