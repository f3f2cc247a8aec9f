//! The record of a lost HSM.

use std::collections::BTreeSet;

use model_types::{Epoch, NodeId, Time};
use serde::{Deserialize, Serialize};

use crate::keys::BulkRotationProgress;

/// A lost HSM. It exposes every key version that is or was wrapped under a KEK it holds. Versions
/// that are re-wrapped after the loss get a separate marker record.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Exposure {
    pub node: NodeId,
    pub name: String,
    pub at: Time,
    /// The epochs whose KEK the lost HSM holds or can unwrap.
    pub epochs: BTreeSet<Epoch>,
    /// The progress of rotating every key whose primary version a lost HSM could unwrap.
    pub rotation: BulkRotationProgress,
}
