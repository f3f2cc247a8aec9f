//! The record of a KEK epoch: its wrapped copies and its status.

use std::collections::{BTreeMap, BTreeSet};

use model_types::{Epoch, KekId, NodeId, Time};
use serde::{Deserialize, Serialize};

/// The lifecycle state of a KEK epoch.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum EpochState {
    /// The new KEK's wrapped copies are committed, and members are importing and acknowledging
    /// them.
    Distributing,
    /// All new key material is wrapped under this KEK epoch.
    Active,
    /// Keys under this KEK epoch are being re-wrapped under the active one.
    Draining,
    /// No key is wrapped under this epoch any more, so the HSMs destroy its KEK.
    Retired,
    /// A newer epoch was proposed before this one was activated.
    Abandoned,
}

/// One generation of the key-encryption key.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct KekEpoch {
    pub epoch: Epoch,
    pub kek: KekId,
    pub state: EpochState,
    /// The KEK wrapped to each member's enrolment key.
    pub shares: BTreeMap<NodeId, Vec<u8>>,
    /// A known value wrapped under the KEK. A member unwraps it to verify that it holds the right
    /// KEK.
    pub canary: Vec<u8>,
    pub acknowledged: BTreeSet<NodeId>,
    /// The members whose HSM has destroyed this KEK.
    pub forgotten: BTreeSet<NodeId>,
    pub made_by: NodeId,
    pub made_at: Time,
}

/// The number of wrap operations under a KEK epoch since counting began.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct WrapCounts {
    pub all: u64,
    /// How many of the wrap operations were re-wraps from an earlier epoch.
    pub moved: u64,
}

impl KekEpoch {
    /// Removes the wrapped KEK copies for use in a receipt. Receipts are stored for retries and
    /// must not keep a retired KEK recoverable.
    pub(crate) fn without_shares(mut self) -> Self {
        self.shares.clear();
        self
    }
}
