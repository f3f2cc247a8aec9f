//! How far a walk over all keys has come.

use model_types::{KeyId, Time};
use serde::{Deserialize, Serialize};

/// Every primary version made before is rotated, in the order of the keys' ids.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Progress {
    /// Keys there were.
    pub keys: u64,
    /// Of these, how many were looked at.
    pub passed: u64,
    /// The last of them.
    pub upto: Option<KeyId>,
    pub finished_at: Option<Time>,
}

impl Progress {
    /// `None` says that there are no more. What was passed before counts once.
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
