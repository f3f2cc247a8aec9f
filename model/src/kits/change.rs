//! Commands that register and remove recovery kits.

use model_types::KitId;
use serde::{Deserialize, Serialize};

use super::state::Kit;
use crate::machine::changes;

changes! {
    /// A change to the set of recovery kits.
    KitChange {
        PinKit -> Kit,
        DropKit -> Kit,
    }
}

impl KitChange {
    /// Returns the version of the replicated state's format that introduced this change. The
    /// cluster must be upgraded to at least that version before the change is accepted.
    pub(crate) fn format(&self) -> u16 {
        match self {
            Self::PinKit(_) | Self::DropKit(_) => 2,
        }
    }

    /// Whether this change is allowed on a nearly full disk: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        match self {
            Self::DropKit(_) => true,
            Self::PinKit(_) => false,
        }
    }

    /// Whether this change stores text supplied by a client. If so, the state machine checks that
    /// the records it writes stay within the size limit.
    pub(crate) fn stores_caller_text(&self) -> bool {
        match self {
            Self::PinKit(_) => true,
            Self::DropKit(_) => false,
        }
    }
}

/// Registers a recovery kit. Every later KEK is also wrapped with the kit's public key.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PinKit {
    pub kit: Kit,
}

/// Removes a recovery kit, so that later KEKs are no longer wrapped for it.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct DropKit {
    pub id: KitId,
}
