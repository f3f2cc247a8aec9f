//! Commands that rotate the KEK.

use std::collections::BTreeMap;

use model_types::{Epoch, KekId, KeyId, KitId, NodeId, Version};
use serde::{Deserialize, Serialize};

use super::state::KekEpoch;
use crate::keys::WrappedMaterial;
use crate::machine::changes;

changes! {
    /// A change to a KEK epoch.
    KekChange(change) {
        ProposeEpoch -> KekEpoch, since 1, reserve true, text false, sensitive [];
        ProposeEscrowedEpoch -> KekEpoch, since 2, reserve true, text false, sensitive [];
        ProposeTwiceEscrowedEpoch -> KekEpoch, since 8, reserve true, text false, sensitive [];
        AcknowledgeEpoch -> KekEpoch, since 1, reserve true, text false, sensitive [];
        Rewrap -> u32, since 1, reserve false, text false, sensitive [];
        RetireEpoch -> KekEpoch, since 1, reserve true, text false, sensitive [];
        ForgetEpoch -> KekEpoch, since 1, reserve true, text false, sensitive [];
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

/// Proposes a KEK epoch whose KEK was wrapped twice for each recovery kit. No member can check such
/// a copy, so the second one stands in if the token got the first one wrong.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ProposeTwiceEscrowedEpoch {
    pub epoch: NewEpoch,
    pub escrow: BTreeMap<KitId, (Vec<u8>, Vec<u8>)>,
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
