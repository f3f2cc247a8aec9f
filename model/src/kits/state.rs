//! The record of a recovery kit.

use model_types::Time;
use serde::{Deserialize, Serialize};
use trust::Signature;

/// The maximum number of recovery kits (offline keys for disaster recovery). The state stores a
/// wrapped copy of every KEK for each kit.
pub(crate) const KITS_MAX: usize = 8;

/// A registered recovery kit, with the operators' signatures that approve it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Kit {
    /// The signed bytes of a [`trust::KitStatement`].
    pub statement: Vec<u8>,
    pub signatures: Vec<Signature>,
    pub pinned_at: Time,
}
