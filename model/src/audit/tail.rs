//! Replaces the end of the audit log in a state that is about to be restored.
//!
//! A state and the audit archive are stored at different times, so their logs rarely end at the same
//! leaf. Only a restore may do this, because it continues the log under a new origin and key.

use merkle_log::{Frontier, LeafHeader, Tile};
use model_types::Time;
use trust::encode;

use super::record_keys as at;
use super::state::{AuditHead, AuditLog, SignedHead};
use crate::machine::Changes;

/// The audit log's head while a restore appends to it, with the records that this changes.
#[derive(Clone, Debug)]
pub struct AuditTail {
    head: AuditHead,
    /// The size of the log in the state. The state's byte counts already include these leaves.
    counted: u64,
    changes: Changes,
}

impl AuditTail {
    /// Starts at `tree`, which is the tree of `head` or an earlier one. The caller must append at
    /// least up to the size of `head`, because other records refer to leaves by their index.
    pub fn new(head: &AuditHead, tree: Frontier) -> Self {
        let counted = head.tree.size();
        Self { head: AuditHead { tree, ..head.clone() }, counted, changes: Changes::new() }
    }

    pub fn tree(&self) -> &Frontier {
        &self.head.tree
    }

    /// Appends an encoded leaf, and stores the same hashes as `apply` does.
    pub fn push(&mut self, leaf: &[u8]) {
        let Self { head, counted, changes } = self;
        let is_new = head.tree.size() >= *counted;
        if is_new {
            let time = LeafHeader::parse(leaf).map_or(0, |header| header.at);
            head.end.at = head.end.at.max(Time(time));
            head.end.bytes += leaf.len() as u64;
        }
        let spans_segments = head.segment_level < 2 * Tile::HEIGHT;
        head.tree.push_with_callback(leaf, |subtree, hash| {
            if subtree.level >= head.segment_level
                || (spans_segments && subtree.level == Tile::HEIGHT)
            {
                changes.insert(at::audit_subtree(subtree), Some(encode(hash)));
            }
            if is_new && subtree.level == head.segment_level {
                changes.insert(at::audit_mark(subtree.index), Some(encode(&head.end)));
            }
        });
    }

    /// Returns the changes to the state. `checkpoint` is the newest one that the new log extends.
    pub fn finish(mut self, log: &AuditLog, checkpoint: SignedHead) -> Changes {
        let log = AuditLog { checkpoint: Some(checkpoint), ..log.clone() };
        self.changes.insert(at::audit_head(), Some(encode(&self.head)));
        self.changes.insert(at::audit_log(), Some(encode(&log)));
        self.changes
    }
}
