//! Makes the restored state's audit log end where the archive has it.
//!
//! Leaves are verified backwards from the state's tree head. If the archive is older than that head,
//! even by one leaf, the head verifies nothing in the newest segment. If the archive is newer, the
//! head omits records. A checkpoint in the archive, signed by the state's log key, bridges both.

use std::ops::Range;

use crypto::note::Verifier;
use merkle_log::{Frontier, Leaf, LeafHeader, Outcome, Subtree, bundle};
use model::{AuditHead, AuditLog, AuditTail, Changes, Records, SignedHead, view};
use raft_store::LeafBatch;
use raft_store::archive::Archive;

use super::source::{ArchiveSource, Direction};

/// The most placeholders that a restore writes. A longer gap stays a gap.
const PLACEHOLDERS_MAX: u64 = 1 << 20;
const PLACEHOLDERS_PER_BATCH: u64 = 256;

/// The audit log as the restored state has it.
pub(super) struct StoredLog<'a, R> {
    pub(super) log: &'a AuditLog,
    pub(super) head: &'a AuditHead,
    pub(super) records: &'a R,
}

/// Records that stand in for lost ones. Other records of the state refer to leaves by their index, so
/// the new cluster must not use those indexes again.
pub(super) struct Placeholders {
    pub(super) leaves: Range<u64>,
    /// Newest first.
    pub(super) batches: Vec<LeafBatch>,
}

impl<R: Records> StoredLog<'_, R> {
    /// Appends the archived records that follow the state, up to the last valid checkpoint. Returns
    /// the changes to the state, or `None` if there are no such records.
    pub(super) fn extend(&self, source: &mut ArchiveSource) -> Option<Changes> {
        let mut tail = AuditTail::new(self.head, self.head.tree.clone());
        let mut signed = None;
        for file in source.ending_in(self.head.tree.size() + 1..u64::MAX) {
            if source.is_inherited(file)
                || !source.names[file].leaves().contains(&tail.tree().size())
            {
                continue;
            }
            let Some(archive) = source.read(file, Direction::Newer) else { continue };
            let mut longer = tail.clone();
            let mut reached = None;
            for (index, leaf) in archive.batches.iter().rev().flat_map(LeafBatch::leaves) {
                if index == longer.tree().size() {
                    longer.push(leaf);
                    if archive.checkpoint.as_ref().is_some_and(|head| head.size == index + 1) {
                        reached = archive.checkpoint.clone().map(|head| (longer.clone(), head));
                    }
                }
            }
            match reached {
                Some((at, head)) if self.is_signed(&head, at.tree()) => signed = Some((at, head)),
                // The file is forged, or follows a forged one that has no checkpoint.
                Some(_) => continue,
                None => {}
            }
            tail = longer;
        }
        signed.map(|(tail, checkpoint)| tail.finish(self.log, checkpoint))
    }

    /// Replaces the records after the archive's newest valid checkpoint with placeholders. Returns
    /// the changes to the state, or `None` if there is no such checkpoint.
    pub(super) fn pad(&self, source: &mut ArchiveSource) -> Option<(Changes, Placeholders)> {
        let size = self.head.tree.size();
        let candidates = source.ending_in(size.saturating_sub(PLACEHOLDERS_MAX)..size);
        let (tree, checkpoint) = candidates.rev().find_map(|file| {
            let is_part = source.names[file].is_part();
            let archive = is_part.then(|| source.read(file, Direction::Older))??;
            self.signed_tree(&archive)
        })?;
        let stamp =
            LeafHeader { at: self.head.end.at.0, outcome: Outcome::Noted, ..LeafHeader::default() };
        let leaf =
            Leaf { stamp, action: "lost".into(), reason: "not_archived".into(), ..Leaf::default() }
                .into_bytes();
        let level = self.head.segment_level;
        let batch_leaves = PLACEHOLDERS_PER_BATCH.min(1 << level);
        let leaves = checkpoint.size..size;
        let mut tail = AuditTail::new(self.head, tree);
        let mut batches = Vec::new();
        while tail.tree().size() < size {
            let first = tail.tree().size();
            let mut batch =
                LeafBatch { first, before: tail.tree().below(level), bundle: Vec::new() };
            for _ in first..(first + 1).next_multiple_of(batch_leaves).min(size) {
                bundle::push(&mut batch.bundle, &leaf);
                tail.push(&leaf);
            }
            batches.push(batch);
        }
        batches.reverse();
        Some((tail.finish(self.log, checkpoint), Placeholders { leaves, batches }))
    }

    /// Returns the tree at a file's checkpoint, if the log key has signed it. The state supplies the
    /// hashes of the earlier segments.
    fn signed_tree(&self, archive: &Archive) -> Option<(Frontier, SignedHead)> {
        let checkpoint = archive.checkpoint.clone()?;
        let last = checkpoint.size.checked_sub(1)?;
        let batch =
            archive.batches.iter().find(|batch| (batch.first..batch.end()).contains(&last))?;
        let level = self.head.segment_level;
        let mut hashes = Vec::new();
        for subtree in Subtree::covering(0..batch.first >> level << level) {
            hashes.push(view::audit_subtree(self.records, subtree).ok()??);
        }
        hashes.extend(batch.before.hashes());
        let mut tree = Frontier::new(batch.first, hashes)?;
        batch
            .leaves()
            .take_while(|(index, _)| *index <= last)
            .for_each(|(_, leaf)| tree.push(leaf));
        self.is_signed(&checkpoint, &tree).then_some((tree, checkpoint))
    }

    fn is_signed(&self, checkpoint: &SignedHead, tree: &Frontier) -> bool {
        let text = self.log.checkpoint_of(tree.size(), tree.root());
        let key = self.log.log_key.as_ref().and_then(|key| Verifier::parse(&key.vkey));
        checkpoint.root == tree.root()
            && key.is_some_and(|key| key.has_signed(&format!("{text}\n{}", checkpoint.line)))
    }
}
