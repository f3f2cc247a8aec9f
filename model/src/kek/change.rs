//! What can happen to epochs of the KEK.

use std::collections::BTreeMap;

use model_types::{Epoch, KekId, KeyId, KitId, NodeId, Version};
use serde::{Deserialize, Serialize};

use super::state::KekEpoch;
use crate::keys::Wrapped;
use crate::machine::changes;

changes! {
    /// What can happen to epochs of the KEK.
    KekChange {
        ProposeEpoch -> KekEpoch,
        ProposeEscrowedEpoch -> KekEpoch,
        AcknowledgeEpoch -> KekEpoch,
        Rewrap -> u32,
        RetireEpoch -> KekEpoch,
        ForgetEpoch -> KekEpoch,
    }
}

impl KekChange {
    /// The oldest format of the state in which it may be applied.
    pub(crate) fn format(&self) -> u16 {
        match self {
            Self::ProposeEpoch(_)
            | Self::AcknowledgeEpoch(_)
            | Self::Rewrap(_)
            | Self::RetireEpoch(_)
            | Self::ForgetEpoch(_) => 1,
            Self::ProposeEscrowedEpoch(_) => 2,
        }
    }

    /// Whether it is taken in while the disk is nearly full: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        match self {
            Self::ProposeEpoch(_)
            | Self::ProposeEscrowedEpoch(_)
            | Self::AcknowledgeEpoch(_)
            | Self::RetireEpoch(_)
            | Self::ForgetEpoch(_) => true,
            Self::Rewrap(_) => false,
        }
    }

    /// Whether it brings text of its proposer.
    pub(crate) fn brings_text(&self) -> bool {
        match self {
            Self::ProposeEpoch(_)
            | Self::ProposeEscrowedEpoch(_)
            | Self::AcknowledgeEpoch(_)
            | Self::Rewrap(_)
            | Self::RetireEpoch(_)
            | Self::ForgetEpoch(_) => false,
        }
    }
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct NewEpoch {
    pub epoch: Epoch,
    pub kek: KekId,
    pub shares: BTreeMap<NodeId, Vec<u8>>,
    pub canary: Vec<u8>,
    pub made_by: NodeId,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ProposeEpoch(pub NewEpoch);

/// With the KEK wrapped to each pinned kit besides.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ProposeEscrowedEpoch {
    pub epoch: NewEpoch,
    pub escrow: BTreeMap<KitId, Vec<u8>>,
}

/// A member's slot holds the epoch.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct AcknowledgeEpoch {
    pub epoch: Epoch,
    pub node: NodeId,
}

/// Versions whose bytes were moved from one epoch to the active one.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Rewrap {
    pub from: Epoch,
    pub items: Vec<RewrappedVersion>,
}

/// New bytes for one version, if it is still wrapped under the epoch that they replace.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RewrappedVersion {
    pub key: KeyId,
    pub version: Version,
    pub wrapped: Wrapped,
}

/// Nothing is wrapped under it any more.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RetireEpoch {
    pub epoch: Epoch,
}

/// A member's slot destroyed it.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ForgetEpoch {
    pub epoch: Epoch,
    pub node: NodeId,
}
