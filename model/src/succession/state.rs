//! What is new in a cluster that succeeds another, and what it remembers of that.

use std::collections::BTreeMap;

use model_types::{ClusterId, Epoch, KeyId, NodeId, Revision, Time, TokenId, Version};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::access::Token;
use crate::keys::{Phase, Progress};
use crate::machine::{Broken, Reject};
use crate::members::Member;

/// The first format that knows successions. What succeeds is switched to it: its one member can.
pub const SUCCESSION_FORMAT: u16 = 2;

/// How the new cluster came to its state.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum Cause {
    /// From a backup.
    Restored,
    /// From a node that survived the loss of its cluster's quorum.
    Recovered,
}

/// What was succeeded, and how far the rotation is that follows from it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Succession {
    pub cause: Cause,
    /// The cluster that this one takes the place of.
    pub from: ClusterId,
    /// Its last entry that this one has.
    pub term: u64,
    pub index: u64,
    pub at: Time,
    pub reason: String,
    /// The first member. Lower ids belonged to members of an earlier cluster, who have no part in this one.
    pub node: NodeId,
    /// The KEKs up to this epoch were in slots of the old cluster.
    pub latest_epoch: Epoch,
    pub rotation: Progress,
}

/// All that is new in a cluster that succeeds another.
#[derive(Clone, Debug)]
pub struct Plan {
    pub cause: Cause,
    pub cluster: ClusterId,
    /// The first member, signed for by the operators; its id is the old cluster's next.
    pub member: Member,
    pub reason: String,
    /// The last entry of the old log that the records hold.
    pub term: u64,
    pub index: u64,
    /// The index at which the new cluster begins.
    pub revision: Revision,
    pub at: Time,
    /// The first member's share of every KEK that something is wrapped under; empty where its slot
    /// holds the KEK already.
    pub shares: BTreeMap<Epoch, Vec<u8>>,
    pub callers: Callers,
    /// The join token that goes on, with its grant. All others are void.
    pub admits: Option<TokenId>,
    pub tombstones: Option<Tombstones>,
    /// The first leaf of the audit log that the new cluster has.
    pub audit_from: u64,
}

/// What becomes of those who called the old cluster.
#[derive(Clone, Debug)]
pub enum Callers {
    /// Tokens and the memory of their requests stay.
    Kept,
    /// All tokens go, and the memory with them. This one begins anew.
    Dropped { bootstrap: Box<Token> },
}

/// What was forbidden at one index of the old cluster: all of it, so that no history is needed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tombstones {
    pub cluster: Option<ClusterId>,
    pub index: u64,
    pub list: Vec<Tombstone>,
}

/// A key, or one version of it, that may not be used.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Tombstone {
    pub key: KeyId,
    pub version: Option<Version>,
    pub forbidden: Forbidden,
    /// Set if it was deactivated or compromised, which `enable` must not undo.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub final_phase: Option<Phase>,
    /// It was not disabled: `forbidden` only stands in for its final phase, or else for a suspension.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub still_processes: bool,
}

#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub enum Forbidden {
    Disabled,
    DestructionScheduled { at: Time },
    Destroyed,
}

/// Why these records can not be succeeded like that.
#[derive(Clone, Debug, Error)]
pub enum NoSuccession {
    #[error("there is no cluster in the records")]
    Uninitialised,
    #[error("the first member must be node {expected}, got {found}")]
    OtherNode { expected: NodeId, found: NodeId },
    #[error("the new cluster needs an id of its own")]
    SameCluster,
    #[error("the new cluster begins at {found:?}, which is not after entry {last} of the old one")]
    GoesBack { last: u64, found: Revision },
    #[error("keys are wrapped under epoch {0}, and there is no share of it")]
    MissingShare(Epoch),
    #[error(transparent)]
    Broken(#[from] Broken),
    #[error("{0}")]
    Rejected(#[from] Reject),
}
