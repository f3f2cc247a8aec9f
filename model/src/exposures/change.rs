//! Commands that respond to a lost or stolen HSM.

use model_types::{KeyId, NodeId};
use serde::{Deserialize, Serialize};

use crate::keys::NextVersion;
use crate::machine::changes;
use crate::members::Member;

changes! {
    /// A change in response to a lost or stolen HSM.
    ExposureChange(change) {
        EvictLost -> Member, since 3, reserve true, text false, sensitive [];
        RotateExposed -> (), since 3, reserve false, text false, sensitive [];
    }
}

/// Removes a node whose HSM was lost, and marks every key version that the HSM could unwrap as
/// exposed.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct EvictLost {
    pub node: NodeId,
    /// The total number of keys to examine when `RotateExposed` commands later rotate those that
    /// the lost HSM could unwrap.
    pub keys: u64,
}

/// Rotates a batch of keys whose primary version the lost HSM of `node` could unwrap.
///
/// Keys are scanned in id order. `upto` is the batch's last id, or `None` when the scan is
/// complete. `passed` is the number of keys examined.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RotateExposed {
    pub node: NodeId,
    pub upto: Option<KeyId>,
    pub passed: u64,
    pub items: Vec<NextVersion>,
}
