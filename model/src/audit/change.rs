//! Commands that initialize, sign and prune the audit log.

use std::collections::BTreeMap;

use model_types::NodeId;
use serde::{Deserialize, Serialize};

use super::state::{PruneCause, RequestTally};
use crate::keys::CreateKey;
use crate::machine::changes;

changes! {
    // Allow checkpoint signing on a nearly full disk, because it helps to free space: expired audit
    // files are deleted only after their pruning is included in a signed and cosigned checkpoint.
    /// A maintenance change to the audit log.
    AuditChange(change) {
        BeginAudit -> (), since 4, reserve true, text true, sensitive [];
        AddAuditKey -> (), since 4, reserve true, text false, sensitive [];
        SealHead -> (), since 4, reserve true, text false, sensitive [];
        Cosign -> (), since 4, reserve true, text false, sensitive [];
        Tally -> (), since 4, reserve false, text false, sensitive [];
        PruneAudit -> (), since 4, reserve true, text false, sensitive [];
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

/// Signs audit checkpoints in two steps. One command marks the current Merkle root as the next one
/// to sign, and a later command stores the signature for that root. The leader thus signs only
/// roots that the replicated state machine computed.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct SealHead {
    /// The tree size that was signed, and the checkpoint's signature line.
    pub signed: Option<(u64, String)>,
    /// If true, the command asks the cluster members to cosign the newest audit checkpoint, and
    /// does not select a new Merkle root for the leader to sign.
    pub offer: bool,
}

/// Stores the members' cosignatures of an audit checkpoint. The proposer must have verified them.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Cosign {
    pub size: u64,
    pub members: BTreeMap<NodeId, Vec<u8>>,
}

/// Writes one node's request totals to the audit log. The totals are for requests that are not
/// logged individually, such as unauthenticated ones.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Tally {
    /// A unique id for this report of request totals, so that a resent report is not counted twice.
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
