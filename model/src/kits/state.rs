//! A kit that is pinned.

use model_types::Time;
use serde::{Deserialize, Serialize};
use trust::Signature;

/// Kits that are pinned at the same time, at most: each has a share of every epoch.
pub(crate) const KITS_MAX: usize = 8;

/// A kit that is pinned.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Kit {
    /// The signed bytes of a [`trust::KitStatement`].
    pub statement: Vec<u8>,
    pub signatures: Vec<Signature>,
    pub pinned_at: Time,
}
