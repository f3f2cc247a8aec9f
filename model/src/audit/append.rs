//! Appends leaves to the audit log's Merkle tree. The timestamp and Raft position are set here, so
//! a proposer cannot choose them.

use merkle_log::{Leaf, LeafHeader, LeafOf, LeafText, Tile};
use model_types::Span;

use super::{record_keys as at, view};
use crate::machine::{ApplyContext, Principal, Records, StateReadError};
use crate::members;

impl ApplyContext<'_> {
    /// Appends an audit leaf and returns its index, or `None` if the audit log is not initialized.
    pub(crate) fn append<'t>(&mut self, mut leaf: LeafOf<impl LeafText<'t>>) -> Option<u64> {
        let head = self.head.as_mut()?;
        // Never give an audit leaf an earlier timestamp than the previous leaf. That leaf can be
        // ahead of `self.now`, because a rejected command is audited at its own time but does not
        // advance the replicated clock.
        head.end.at = head.end.at.max(self.now);
        leaf.stamp =
            LeafHeader { at: head.end.at.0, index: self.revision.0, term: self.term, ..leaf.stamp };
        let bytes = leaf.push_to(&mut self.leaves);
        head.end.bytes += bytes.len() as u64;
        // Clients download Merkle tree hashes in blocks called tiles. If one tile covers leaves
        // from several audit log files, keep its hashes in the replicated state, so that it can
        // still be served after the oldest of those files is deleted.
        let spans_segments = head.segment_level < 2 * Tile::HEIGHT;
        head.tree.push_with_callback(bytes, |subtree, hash| {
            if subtree.level >= head.segment_level
                || (spans_segments && subtree.level == Tile::HEIGHT)
            {
                self.draft.put(at::audit_subtree(subtree), hash);
            }
            if subtree.level == head.segment_level {
                self.draft.put(at::audit_mark(subtree.index), &head.end);
            }
        });
        Some(head.tree.size() - 1)
    }

    /// Builds an audit leaf for an action that the cluster initiated.
    pub(crate) fn event<'n>(
        &self,
        action: &str,
        details: impl IntoIterator<Item = (&'n str, String)>,
    ) -> Leaf {
        Leaf {
            stamp: LeafHeader { operation: self.operation.0, ..LeafHeader::default() },
            action: action.to_owned(),
            details: details.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
            ..Leaf::default()
        }
    }

    /// Builds the `members` field of an audit leaf. It lists the cluster's members, so that a
    /// verifier of the audit log knows which nodes should cosign its checkpoints.
    pub(crate) fn members_detail(&self) -> Result<(&'static str, String), StateReadError> {
        let members = members::view::cosigners(&self.draft)?;
        let ids: Vec<_> = members.iter().map(|member| member.node.to_string()).collect();
        Ok(("members", ids.join(",")))
    }

    /// Updates a token's last-used time, at most once a second.
    pub(crate) fn record_token_use(&mut self, by: &Principal) -> Result<(), StateReadError> {
        if let Principal::Token(id) = by
            && view::token_use(&self.draft, *id)?.is_none_or(|at| at.plus(Span(1_000)) <= self.now)
            && self.draft.get(&crate::at::token(*id))?.is_some()
        {
            self.draft.put(at::token_use(*id), &self.now);
        }
        Ok(())
    }
}
