//! Commands that initialize, sign and prune the audit log.

use std::collections::BTreeMap;

use model_types::NodeId;
use serde::{Deserialize, Serialize};

use super::state::{AUDIT_FORMAT, PruneCause, RequestTally};
use crate::keys::CreateKey;
use crate::machine::changes;

changes! {
    /// A maintenance change to the audit log.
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
    /// Returns the oldest state format version that supports this change.
    #[expect(clippy::unused_self, reason = "all change enums have the same methods")]
    pub(crate) fn format(&self) -> u16 {
        AUDIT_FORMAT
    }

    /// Whether this change is allowed on a nearly full disk: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        // Allow signing on a nearly full disk: pruning by age frees files only after a checkpoint
        // that covers it is signed and cosigned.
        !matches!(self, Self::Tally(_))
    }

    /// Whether this change stores caller-supplied text, so that its record size must be checked.
    pub(crate) fn stores_caller_text(&self) -> bool {
        matches!(self, Self::BeginAudit(_))
    }
}

/// Initializes the audit log and writes its first leaf. Does nothing if the log exists.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct BeginAudit {
    pub name: String,
    pub segment_level: u32,
}

/// Creates one of the audit log's keys in the `_system` namespace.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct AddAuditKey {
    pub key: CreateKey,
    /// The public verifier key, if the new key is the one that signs checkpoints.
    pub vkey: Option<String>,
}

/// Stores the signature for the previously marked Merkle tree head, and marks the current head to
/// be signed next. This way, only roots that every replica has computed are signed.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct SealHead {
    /// The tree size that was signed, and the checkpoint's signature line.
    pub signed: Option<(u64, String)>,
    /// If true, offers the newest checkpoint to the members for cosigning instead of marking a new
    /// tree head.
    pub offer: bool,
}

/// Stores the members' cosignatures of an audit checkpoint. The proposer must have verified them.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Cosign {
    pub size: u64,
    pub members: BTreeMap<NodeId, Vec<u8>>,
}

/// Records one node's counts of requests that do not get individual audit leaves.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Tally {
    /// Identifies this report, so that a retry is not counted twice.
    pub id: [u8; 16],
    pub node: NodeId,
    /// The number of unauthenticated requests from each source network.
    pub strangers: Vec<(String, u64)>,
    pub callers: Vec<RequestTally>,
}

/// Prunes all audit leaves whose index is below `before`.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PruneAudit {
    pub before: u64,
    pub cause: PruneCause,
}
