//! Commands that rotate keys after a restore or recovery.

use model_types::KeyId;
use serde::{Deserialize, Serialize};

use crate::keys::NextVersion;
use crate::machine::changes;

changes! {
    /// A follow-up change after a restore or recovery.
    SuccessionChange(change) {
        RotateSucceeded -> (), since 2, reserve false, text false, sensitive [];
    }
}

/// Rotates a batch of keys after a restore or recovery.
///
/// Keys are scanned in id order. `upto` is the batch's last id, or `None` when the scan is
/// complete. `passed` is the number of keys examined.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RotateSucceeded {
    pub upto: Option<KeyId>,
    pub passed: u64,
    pub items: Vec<NextVersion>,
}
