//! Commands that register and remove recovery kits.

use model_types::KitId;
use serde::{Deserialize, Serialize};

use super::state::Kit;
use crate::machine::changes;

changes! {
    /// A change to the set of recovery kits.
    KitChange(change) {
        PinKit -> Kit, since 2, reserve false, text true, sensitive [];
        DropKit -> Kit, since 2, reserve true, text false, sensitive [];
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
