//! Commands that rotate keys after a restore or recovery.

use model_types::KeyId;
use serde::{Deserialize, Serialize};

use crate::keys::NextVersion;
use crate::machine::changes;

changes! {
    /// A follow-up change after a restore or recovery.
    SuccessionChange {
        RotateSucceeded -> (),
    }
}

impl SuccessionChange {
    /// Returns the version of the replicated state's format that introduced this change. The
    /// cluster must be upgraded to at least that version before the change is accepted.
    pub(crate) fn format(&self) -> u16 {
        match self {
            Self::RotateSucceeded(_) => 2,
        }
    }

    /// Whether this change is allowed on a nearly full disk: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        match self {
            Self::RotateSucceeded(_) => false,
        }
    }

    /// Whether this change stores text supplied by a client. If so, the state machine checks that
    /// the records it writes stay within the size limit.
    pub(crate) fn stores_caller_text(&self) -> bool {
        match self {
            Self::RotateSucceeded(_) => false,
        }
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
