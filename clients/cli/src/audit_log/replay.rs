//! Rebuilds the Merkle tree from the leaves of an audit export. Errors identify the offending leaf.

use std::collections::BTreeSet;

use crypto::note::Verifier;
use merkle_log::proof::is_consistent;
use merkle_log::{AuditActor, Checkpoint, Frontier, Hash, Leaf, Subtree, Tile};
use serde_json::Value;
use wire::AuditEntry;

use super::header::{ExportHeader, hashes};
use crate::CliError;

/// A checkpoint that the auditor saved earlier, which the exported log must extend.
pub(super) struct EarlierCheckpoint {
    checkpoint: Checkpoint,
    note: String,
}

impl EarlierCheckpoint {
    pub(super) fn parse(note: &str) -> Option<Self> {
        Some(Self { checkpoint: Checkpoint::parse(note)?, note: note.to_owned() })
    }
}

pub(super) struct TreeReplay {
    tree: Frontier,
    /// The index after the last leaf, according to the export's header.
    end: u64,
    earlier: Option<EarlierCheckpoint>,
    /// The root hash of the rebuilt Merkle tree when it reached the size of a checkpoint that the
    /// auditor saved earlier. It must match that checkpoint's root.
    earlier_root: Option<Hash>,
    log_key: Option<Verifier>,
    /// The cluster's member ids, from the most recent audit leaf that lists them.
    pub(super) members: BTreeSet<u64>,
    /// The index of the oldest audit record that the cluster still stores, as derived from the
    /// exported records of prune and restore operations.
    pub(super) minimum: u64,
    /// The number of placeholders for records that a restore could not recover.
    pub(super) lost: u64,
    /// The indexes of the audit records whose outcome the export shows as `unknown`, meaning that
    /// the caller may not have received the result. Each needs a later record as evidence;
    /// `marked_unknown` collects the indexes that have one, and the two sets must match.
    pub(super) unknown: BTreeSet<u64>,
    pub(super) marked_unknown: BTreeSet<u64>,
    /// The Merkle subtree hashes completed by the most recent leaf, for comparison with the
    /// export's upper-level tiles (c2sp.org/tlog-tiles).
    pub(super) tiled: Vec<(Subtree, Hash)>,
}

impl TreeReplay {
    pub(super) fn begin(
        header: &ExportHeader,
        earlier: Option<EarlierCheckpoint>,
    ) -> Result<Self, CliError> {
        let tree = hashes(&header.before).and_then(|hashes| Frontier::new(header.from, hashes));
        let tree = tree
            .filter(|_| header.from < header.end)
            .ok_or_else(|| CliError::local("the range in the header is malformed"))?;
        let from = header.from;
        let end = header.end;
        match earlier.as_ref().map(|it| it.checkpoint.size) {
            Some(size) if size < from => {
                return Err(CliError::local(format_args!(
                    "leaf {size} is missing: the export begins with leaf {from}, after the given \
                     checkpoint of {size} leaves. Verify an export that covers the gap, and use \
                     its checkpoint"
                )));
            }
            Some(size) if size > end => {
                return Err(CliError::local(format_args!(
                    "leaf {end} is missing: the export does not reach the given checkpoint of {size} leaves"
                )));
            }
            Some(_) | None => {}
        }
        let log_key = Verifier::parse(header.log_key.trim());
        let (earlier_root, members, minimum, unknown, marked_unknown, tiled) = Default::default();
        Ok(Self {
            tree,
            end,
            earlier,
            earlier_root,
            log_key,
            members,
            minimum,
            lost: 0,
            unknown,
            marked_unknown,
            tiled,
        })
    }

    pub(super) fn leaf_error(&self, reason: impl std::fmt::Display) -> CliError {
        CliError::local(format_args!("leaf {} {reason}", self.tree.size()))
    }

    pub(super) fn push_json_line(&mut self, line: &str) -> Result<(), CliError> {
        self.expect_more()?;
        let parse_error =
            |error: serde_json::Error| self.leaf_error(format_args!("does not parse: {error}"));
        let (claimed, fields): (AuditEntry, Value) = (
            serde_json::from_slice(line.as_bytes()).map_err(parse_error)?,
            serde_json::from_slice(line.as_bytes()).map_err(parse_error)?,
        );
        if claimed.leaf != self.tree.size() {
            return Err(self.leaf_error(format_args!(
                "is removed or out of order: found leaf {} instead",
                claimed.leaf
            )));
        }
        let is_unknown = claimed.effective == AuditEntry::UNKNOWN;
        let expected = AuditEntry::of(
            claimed.leaf,
            &claimed.bytes.0,
            self.parse(&claimed.bytes.0)?,
            is_unknown,
        );
        let expected = serde_json::to_value(expected).map_err(parse_error)?;
        let mut names = [&expected, &fields]
            .into_iter()
            .filter_map(Value::as_object)
            .flat_map(serde_json::Map::keys);
        if let Some(name) = names.find(|name| expected.get(name) != fields.get(name)) {
            return Err(self.leaf_error(format_args!("is altered: `{name}` contradicts its bytes")));
        }
        self.unknown.extend(is_unknown.then_some(claimed.leaf));
        self.push(&claimed.bytes.0)
    }

    pub(super) fn push(&mut self, bytes: &[u8]) -> Result<(), CliError> {
        self.expect_more()?;
        if self.earlier.as_ref().is_some_and(|it| it.checkpoint.size == self.tree.size()) {
            self.earlier_root = Some(self.tree.root());
        }
        let leaf = self.parse(bytes)?;
        if let Some(members) = leaf.detail("members") {
            self.members = members.split(',').filter_map(|id| id.parse().ok()).collect();
        }
        self.minimum = self.minimum.max(minimum_after(&leaf).unwrap_or(0));
        self.lost += u64::from(leaf.action == "lost");
        self.marked_unknown.extend(leaf.undelivered_leaves());
        self.tiled.clear();
        self.tree.push_with_callback(bytes, |subtree, hash| {
            if subtree.level > 0 && subtree.level.is_multiple_of(Tile::WIDTH.ilog2()) {
                self.tiled.push((subtree, *hash));
            }
        });
        Ok(())
    }

    pub(super) fn finish(
        &self,
        header: &ExportHeader,
        checkpoint: &Checkpoint,
    ) -> Result<(), CliError> {
        let from = header.from;
        let end = header.end;
        if self.tree.size() < end {
            return Err(self.leaf_error(format_args!(
                "is missing: the export is truncated, and should end with leaf {}",
                end - 1
            )));
        }
        let size = checkpoint.size;
        if size < end {
            return Err(CliError::local(format_args!(
                "leaf {size} was added, or the checkpoint is that of an older export: no signature covers it"
            )));
        }
        if size > end && header.consistency.is_empty() {
            return Err(self.leaf_error(format_args!(
                "is missing: the export is truncated, or its checkpoint of {size} leaves belongs \
                 to a newer export"
            )));
        }
        let fits = hashes(&header.consistency)
            .is_some_and(|proof| is_consistent((end, self.tree.root()), checkpoint.tree(), &proof));
        if !fits {
            return Err(CliError::local(format_args!(
                "a leaf from {from} to {} is altered: they do not hash to the checkpoint",
                end - 1
            )));
        }
        // Compare with the checkpoint that the auditor saved earlier only after all other checks.
        // Otherwise an edited export file would be misreported as the cluster having rewritten its
        // log.
        self.compare_earlier()
    }

    fn expect_more(&self) -> Result<(), CliError> {
        if self.tree.size() < self.end {
            Ok(())
        } else {
            Err(self.leaf_error("was added: no signature covers it"))
        }
    }

    fn parse(&self, bytes: &[u8]) -> Result<Leaf, CliError> {
        Leaf::parse(bytes)
            .map_err(|reason| self.leaf_error(format_args!("cannot be read: {reason}")))
    }

    fn compare_earlier(&self) -> Result<(), CliError> {
        let root = self.earlier_root.unwrap_or_else(|| self.tree.root());
        let differs = |earlier: &&EarlierCheckpoint| earlier.checkpoint.root != root;
        let Some(EarlierCheckpoint { checkpoint, note }) = self.earlier.as_ref().filter(differs)
        else {
            return Ok(());
        };
        // The export contradicts the checkpoint that the auditor saved. Fail even if that
        // checkpoint was not signed by the key named in the export, because a forged export would
        // name the forger's key.
        let caveat = if self.log_key.as_ref().is_some_and(|key| key.has_signed(note)) {
            ""
        } else {
            ", unless that file is damaged or belongs to another log: the export's log key has \
             not signed it"
        };
        Err(CliError::local(format_args!(
            "leaf {} follows another history than the given checkpoint: the log has forked{caveat}",
            checkpoint.size
        )))
    }
}

/// If this audit record says that older records were dropped, by pruning or by a restore without
/// them, returns the index of the first record that remains.
fn minimum_after(leaf: &Leaf) -> Option<u64> {
    let detail = match leaf.action.as_str() {
        "pruned" => "before",
        "succeeded" => "minimum",
        _ => return None,
    };
    leaf.detail(detail).filter(|_| leaf.who == AuditActor::Cluster)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_cluster_records_move_the_log_start() {
        for (who, action, detail, minimum) in [
            (AuditActor::Cluster, "pruned", "before", Some(7)),
            (AuditActor::Cluster, "succeeded", "minimum", Some(7)),
            (AuditActor::Cluster, "prune_audit", "before", None),
            (AuditActor::Token([1; 16]), "pruned", "before", None),
        ] {
            let details = vec![("from".into(), "3".into()), (detail.into(), "7".into())];
            let leaf = Leaf { who, action: action.into(), details, ..Leaf::default() };
            assert_eq!(minimum_after(&leaf), minimum, "{leaf:?}");
        }
    }
}
