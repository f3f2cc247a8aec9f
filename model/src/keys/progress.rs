//! Tracks the rotation of all keys after a restore, recovery or lost HSM.

use model_types::{KeyId, Time};
use serde::{Deserialize, Serialize};

/// The progress of a bulk rotation, which visits all keys in id order.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct BulkRotationProgress {
    /// The number of keys when the bulk rotation started.
    pub keys: u64,
    /// The number of keys examined so far.
    pub passed: u64,
    /// The id of the last key examined.
    pub upto: Option<KeyId>,
    pub finished_at: Option<Time>,
}

impl BulkRotationProgress {
    /// Advances a bulk key rotation by one batch, which examined `passed` keys and ended at the key
    /// id `upto`. If `upto` is `None`, the rotation is finished. A repeated batch is not counted
    /// twice.
    pub(crate) fn advance(&mut self, upto: Option<KeyId>, passed: u64, now: Time) {
        match upto {
            Some(upto) if self.upto.is_none_or(|before| before < upto) => {
                self.upto = Some(upto);
                self.passed = self.passed.saturating_add(passed);
            }
            Some(_) => {}
            None => self.finished_at = Some(now),
        }
    }
}
