//! The records about the audit log.

use std::collections::BTreeMap;
use std::ops::Range;

use merkle_log::{Checkpoint, Frontier, Hash, Leaf};
use model_types::{Action, ClusterId, KeyId, NodeId, Retention, Span, Time};
use serde::{Deserialize, Serialize};

use crate::machine::Principal;

/// The first format that has an audit log.
pub const AUDIT_FORMAT: u16 = 4;

/// What every leaf changes.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct AuditHead {
    pub tree: Frontier,
    /// A segment has 2^this leaves.
    pub segment_level: u32,
    pub end: AuditMark,
    /// The term of the last batch of uses.
    pub term: u64,
    /// The results of all leaves below this were handed to their requests, or are named as lost.
    pub answered: u64,
    /// The leaf of a succession, which is made outside of the Raft log. It is the next one.
    pub(crate) owed: Option<Box<Leaf>>,
}

/// Where the log stood after some leaf. Kept for the end of each segment.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct AuditMark {
    pub at: Time,
    /// Of all leaves from the first on.
    pub bytes: u64,
}

/// What is signed of the log, and what is kept of it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct AuditLog {
    pub name: String,
    pub cluster: ClusterId,
    /// No leaf below this is served.
    pub minimum: u64,
    /// Files below this may be removed. It follows `minimum` once the prune is cosigned.
    pub kept_from: u64,
    pub pruned: Option<Pruned>,
    pub log_key: Option<LogKey>,
    /// The size and root that the next checkpoint signs.
    pub marked: Option<(u64, Hash)>,
    pub checkpoint: Option<SignedHead>,
    /// The checkpoint that members are asked to sign.
    pub offered: Option<SignedHead>,
}

impl AuditLog {
    pub(crate) fn new(name: String, cluster: ClusterId, minimum: u64) -> Self {
        let (pruned, log_key, marked, checkpoint, offered) = Default::default();
        Self {
            name,
            cluster,
            minimum,
            kept_from: minimum,
            pruned,
            log_key,
            marked,
            checkpoint,
            offered,
        }
    }

    pub fn origin(&self) -> String {
        format!("{}/{}", self.name, self.cluster)
    }

    pub fn checkpoint_of(&self, size: u64, root: Hash) -> Checkpoint {
        Checkpoint { origin: self.origin(), size, root }
    }
}

/// The last prune.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Pruned {
    pub leaf: u64,
    pub cause: PruneCause,
}

#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum PruneCause {
    Age,
    /// Waits for no signature.
    Disk,
    /// By a person, who may name the SHA-256 of an export.
    Asked {
        archived: Option<Hash>,
    },
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct LogKey {
    pub key: KeyId,
    /// Its public half, as c2sp.org/signed-note writes it.
    pub vkey: String,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct SignedHead {
    pub size: u64,
    pub root: Hash,
    /// The log key's line of the signed note.
    pub line: String,
    pub at: Time,
}

/// The newest checkpoint that more than half of the members signed.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Cosigned {
    pub head: SignedHead,
    /// ECDSA signatures of their identity keys.
    pub members: BTreeMap<NodeId, Vec<u8>>,
}

#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct AuditSettings {
    /// Reads are counted by principal and action, and get no leaf each.
    pub counts_reads: bool,
    pub retention: Retention,
    pub checkpoint_interval: Span,
    pub cosign_interval: Span,
    /// With fewer witnesses that follow the log, it is degraded.
    pub witnesses_required: u32,
}

impl AuditSettings {
    #[must_use]
    pub fn patched(self, patch: &AuditSettingsPatch) -> Self {
        Self {
            counts_reads: patch.counts_reads.unwrap_or(self.counts_reads),
            retention: patch.retention.unwrap_or(self.retention),
            checkpoint_interval: patch.checkpoint_interval.unwrap_or(self.checkpoint_interval),
            cosign_interval: patch.cosign_interval.unwrap_or(self.cosign_interval),
            witnesses_required: patch.witnesses_required.unwrap_or(self.witnesses_required),
        }
    }
}

impl Default for AuditSettings {
    fn default() -> Self {
        Self {
            counts_reads: false,
            retention: Retention::Disk,
            checkpoint_interval: Span(1_000),
            cosign_interval: Span(10_000),
            witnesses_required: 0,
        }
    }
}

#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct AuditSettingsPatch {
    pub counts_reads: Option<bool>,
    pub retention: Option<Retention>,
    pub checkpoint_interval: Option<Span>,
    pub cosign_interval: Option<Span>,
    pub witnesses_required: Option<u32>,
}

/// Requests of a known caller that got no leaf each.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Counted {
    pub by: Principal,
    pub action: Action,
    pub reason: String,
    pub count: u64,
    pub since: Time,
}

/// The last counts of one node.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub(crate) struct Tallied {
    pub(crate) id: [u8; 16],
    pub(crate) strangers_at: Time,
}

/// What members say of their copies. It is asked of them, and is no record.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct AuditCopies {
    pub minimum: u64,
    /// Of each that answers.
    pub missing: BTreeMap<NodeId, Vec<Range<u64>>>,
}
