//! Commands that rotate the KEK.

use std::collections::BTreeMap;

use model_types::{Epoch, KekId, KeyId, KitId, NodeId, Version};
use serde::{Deserialize, Serialize};

use super::state::KekEpoch;
use crate::keys::WrappedMaterial;
use crate::machine::changes;

changes! {
    /// A change to a KEK epoch.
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
    /// Returns the version of the replicated state's format that introduced this change. The
    /// cluster must be upgraded to at least that version before the change is accepted.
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

    /// Whether this change is allowed on a nearly full disk: see [`crate::Change::may_use_reserve`].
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

    /// Whether this change stores text supplied by a client. If so, the state machine checks that
    /// the records it writes stay within the size limit.
    pub(crate) fn stores_caller_text(&self) -> bool {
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

/// A newly generated KEK, wrapped for each member.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct NewEpoch {
    pub epoch: Epoch,
    pub kek: KekId,
    pub shares: BTreeMap<NodeId, Vec<u8>>,
    pub canary: Vec<u8>,
    pub made_by: NodeId,
}

/// Starts a KEK rotation by distributing a new KEK to the members.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ProposeEpoch(pub NewEpoch);

/// Proposes a KEK epoch whose KEK is also wrapped for each registered recovery kit.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ProposeEscrowedEpoch {
    pub epoch: NewEpoch,
    pub escrow: BTreeMap<KitId, Vec<u8>>,
}

/// Confirms that a member's HSM holds the KEK of this epoch.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct AcknowledgeEpoch {
    pub epoch: Epoch,
    pub node: NodeId,
}

/// Stores key versions that were re-wrapped from an older KEK epoch to the active one.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Rewrap {
    pub from: Epoch,
    pub items: Vec<RewrappedVersion>,
}

/// The re-wrapped material of one key version. It is stored only if the version is still under the
/// old KEK epoch.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RewrappedVersion {
    pub key: KeyId,
    pub version: Version,
    pub wrapped: WrappedMaterial,
}

/// Retires a KEK epoch that no longer wraps any key.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RetireEpoch {
    pub epoch: Epoch,
}

/// Confirms that a member's HSM has destroyed the KEK of this epoch.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ForgetEpoch {
    pub epoch: Epoch,
    pub node: NodeId,
}
