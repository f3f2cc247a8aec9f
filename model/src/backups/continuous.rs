//! The records of continuous backup.
//!
//! A *chain* is a full backup and the increments that follow it. The state has one record for each
//! chain, and one for how far the backup is complete. It has none for individual increments.

use std::fmt;

use model_types::{ClusterId, NodeId, Time};
use serde::{Deserialize, Serialize};

/// The secret that authenticates increments. It protects no key material, and is not wrapped,
/// because `backup verify` must read it from the full backup without a KEK.
#[derive(Clone, Deserialize, Eq, PartialEq, Serialize)]
pub struct IncrementSecret(pub [u8; 32]);

/// A full backup that may have increments.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct ChainRecord {
    pub cluster: ClusterId,
    /// The last log index in the full backup, which identifies the chain within its cluster.
    pub base_index: u64,
    pub base_bytes: u64,
    /// The subfolder of the destination that holds the increments.
    pub folder: String,
    /// A hash of the recipients. A node with other recipients must not extend the chain.
    pub recipients: [u8; 32],
    pub at: Time,
    /// The node that wrote the full backup.
    pub node_name: String,
    /// The log index at which a newer chain replaced this one. No increment reaches that index.
    pub end: Option<u64>,
}

/// The last increment of a chain.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct ChainHead {
    /// The [`ChainRecord::base_index`] of the chain.
    pub base_index: u64,
    /// The last log index that the chain includes.
    pub index: u64,
    /// The replicated clock at `index`.
    pub at: Time,
    /// The hash that the next increment must name as its predecessor.
    pub hash: [u8; 32],
    pub increments: u64,
    /// The total size of the increments.
    pub bytes: u64,
    /// The number of audit records at `index`.
    pub audit_size: u64,
    /// Whether a registered recovery kit opens every KEK that is in use at `index`.
    pub is_recoverable: bool,
    /// The node that writes the next increment.
    pub writer: NodeId,
}

/// How far this cluster's continuous backup is complete.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct BackupProgress {
    /// The highest log index that any chain has reached.
    pub through: u64,
    /// The replicated clock at `through`, or `None` before the first chain.
    pub complete_at: Option<Time>,
    /// The highest log index of a stored state that a registered recovery kit opens.
    pub recoverable_through: u64,
    /// The log index of the last change that must be stored at once.
    pub last_change: u64,
    /// The time of the oldest such change that is not stored yet, or slightly earlier.
    pub behind_since: Option<Time>,
    /// The head of the newest chain. It can briefly be behind `through` after a change of chain.
    pub head: Option<ChainHead>,
}

impl BackupProgress {
    /// Notes that the chain is stored up to `head`. An unconfirmed chain backs nothing up.
    pub fn advance(&mut self, head: ChainHead, is_confirmed: bool) {
        if !is_confirmed {
            self.head = Some(ChainHead { is_recoverable: false, ..head });
            return;
        }
        self.through = self.through.max(head.index);
        self.complete_at = self.complete_at.max(Some(head.at));
        if head.is_recoverable {
            self.recoverable_through = self.recoverable_through.max(head.index);
        }
        let is_behind = self.last_change > self.through;
        self.behind_since = self.behind_since.max(self.complete_at).filter(|_| is_behind);
        self.head = Some(head);
    }

    /// Notes that the stored state may be gone. The backup is behind until it reaches `index`.
    pub fn invalidate(&mut self, index: u64, now: Time) {
        self.last_change = index;
        self.behind_since.get_or_insert(now);
        if let Some(head) = &mut self.head {
            head.is_recoverable = false;
        }
    }
}

impl fmt::Debug for IncrementSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("IncrementSecret(..)")
    }
}
