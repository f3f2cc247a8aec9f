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
    /// One copy of the KEK for each member, wrapped with the RSA public key of that member's HSM.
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

/// How many times a KEK was used to wrap key material. Counting starts with state format 3.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct WrapCounts {
    pub all: u64,
    /// How many of the wrap operations were re-wraps from an earlier epoch.
    pub moved: u64,
}

impl KekEpoch {
    /// Returns this KEK epoch without the wrapped copies of the KEK, for use as a command's result.
    /// Results are stored to answer retries, and a copy in one would keep the KEK recoverable after
    /// it is retired.
    pub(crate) fn without_shares(mut self) -> Self {
        self.shares.clear();
        self
    }
}
