//! What can happen to the audit log besides new leaves.

use std::collections::BTreeMap;

use model_types::NodeId;
use serde::{Deserialize, Serialize};

use super::state::{AUDIT_FORMAT, Counted, PruneCause};
use crate::keys::CreateKey;
use crate::machine::changes;

changes! {
    /// What can happen to the audit log besides new leaves.
    AuditChange {
        BeginAudit -> (),
        AddAuditKey -> (),
        SealHead -> (),
        Cosign -> (),
        Tally -> (),
        PruneAudit -> (),
    }
}

impl AuditChange {
    /// The oldest format of the state in which it may be applied.
    #[expect(clippy::unused_self, reason = "every noun is asked the same")]
    pub(crate) fn format(&self) -> u16 {
        AUDIT_FORMAT
    }

    /// Whether it is taken in while the disk is nearly full: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        // A prune for age frees its files only once it is signed and cosigned.
        !matches!(self, Self::Tally(_))
    }

    /// Whether it brings text of its proposer.
    pub(crate) fn brings_text(&self) -> bool {
        matches!(self, Self::BeginAudit(_))
    }
}

/// Writes leaf 0, unless there is a log.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct BeginAudit {
    pub name: String,
    pub segment_level: u32,
}

/// Makes one of the keys in `_system` that the audit log needs.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct AddAuditKey {
    pub key: CreateKey,
    /// Its public half, if it is the log key.
    pub vkey: Option<String>,
}

/// Takes the signature over the marked head, and marks the present one. So only roots are signed that
/// every replica has computed.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct SealHead {
    /// The marked size, and the log key's line.
    pub signed: Option<(u64, String)>,
    /// The newest checkpoint is the next to be cosigned, and the mark stays.
    pub offer: bool,
}

/// Signatures over the offered checkpoint. The proposer has verified them.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Cosign {
    pub size: u64,
    pub members: BTreeMap<NodeId, Vec<u8>>,
}

/// What one node has counted.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Tally {
    /// Counts that are sent again have the same one.
    pub id: [u8; 16],
    pub node: NodeId,
    /// By network.
    pub strangers: Vec<(String, u64)>,
    pub callers: Vec<Counted>,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PruneAudit {
    pub before: u64,
    pub cause: PruneCause,
}
