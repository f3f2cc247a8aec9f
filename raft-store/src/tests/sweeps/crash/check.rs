//! The invariants that a replica must satisfy after recovering from a crash.

use std::collections::BTreeMap;

use openraft::storage::RaftLogStorage;
use openraft::{RaftLogReader, StorageHelper};

use super::history::StorageModel;
use super::node::{ENTRIES_MAX, FIRST_AUDITED_INDEX, NodeStorage, entry, error_text, open};
use super::reference::ReferenceRun;
use crate::config::Config;
use crate::recovery::RecoveryReport;
use crate::types::index_of;

pub(super) struct CrashChecker<'a> {
    pub(super) reference: &'a ReferenceRun,
    pub(super) acknowledged: &'a StorageModel,
    pub(super) requested: &'a StorageModel,
}

impl CrashChecker<'_> {
    /// Recovers a crashed replica and checks that it has all acknowledged data. Returns the
    /// recovery report.
    pub(super) async fn check(&self, config: &Config) -> Result<RecoveryReport, String> {
        let mut node = open(config)?;
        let report = node.report.clone();
        let checked = self.check_node(&mut node).await;
        node.close().await?;
        checked.map(|()| report)
    }

    pub(super) async fn check_node(&self, node: &mut NodeStorage) -> Result<(), String> {
        let vote = node.log.read_vote().await.map_err(error_text)?;
        let vote = vote.map_or(0, |vote| vote.leader_id().term - 2 * ENTRIES_MAX);
        ensure(vote == self.acknowledged.vote || vote == self.requested.vote, || {
            format!("the vote is {vote}, acknowledged was {}", self.acknowledged.vote)
        })?;
        let state = node.log.get_log_state().await.map_err(error_text)?;
        let purged = state.last_purged_log_id.map(|purged| purged.index());
        let actual = self.entries(node).await?;
        let remaining = |model: &StorageModel| {
            let mut entries = model.entries.clone();
            entries.retain(|index, _| Some(*index) > purged);
            entries
        };
        let acknowledged = remaining(self.acknowledged);
        let requested = remaining(self.requested);
        let partly = actual.iter().all(|(index, entry)| requested.get(index) == Some(entry))
            && acknowledged.iter().all(|(index, entry)| actual.get(index) == Some(entry));
        ensure(actual == acknowledged || actual == requested || partly, || {
            format!("the log is {actual:?}\nand neither {acknowledged:?}\nnor {requested:?}")
        })?;
        let purges = [self.acknowledged.purged, self.requested.purged, self.requested.installed];
        ensure(purges.contains(&purged), || {
            format!("purged up to {purged:?}, and not {purges:?}")
        })?;

        self.check_consistency(node, purged)?;
        // Apply the entries known to be committed, as openraft does at startup.
        let mut helper = StorageHelper::new(&mut node.log, &mut node.machine).with_id(1);
        helper.get_initial_state().await.map_err(error_text)?;
        let applied = self.check_consistency(node, purged)?;
        let committed = node.log.read_committed().await.map_err(error_text)?;
        ensure(applied >= index_of(committed.as_ref()), || {
            "committed entries were not applied".into()
        })?;
        let last = node.log.get_log_state().await.map_err(error_text)?.last_log_id;
        ensure(applied <= index_of(last.as_ref()), || {
            format!("the state is at index {applied}, but the log ends at {last:?}")
        })
    }

    pub(super) async fn entries(
        &self,
        node: &mut NodeStorage,
    ) -> Result<BTreeMap<u64, (u64, u64)>, String> {
        let entries = node.log.try_get_log_entries(..).await.map_err(error_text)?;
        let mut actual = BTreeMap::new();
        for read in entries {
            let index = read.log_id.index();
            let term = **read.log_id.committed_leader_id();
            let known = [&self.acknowledged.entries, &self.requested.entries];
            let number = known.iter().find_map(|entries| {
                let (_, number) = entries.get(&index).filter(|(known, _)| *known == term)?;
                (read == entry(index, term, *number)).then_some(*number)
            });
            let number = number.ok_or_else(|| format!("entry {index} was never written"))?;
            actual.insert(index, (term, number));
        }
        Ok(actual)
    }

    /// Checks that state, audit files, snapshots and log agree.
    pub(super) fn check_consistency(
        &self,
        node: &NodeStorage,
        purged: Option<u64>,
    ) -> Result<u64, String> {
        let purged = purged.unwrap_or(0);
        let state_meta = node.store.meta();
        let applied = state_meta.index();
        ensure(applied >= purged, || {
            format!("the state is {applied}, the log begins at {purged}")
        })?;
        let committed = self.requested.committed;
        ensure(applied < committed.max(1), || format!("{applied} was never committed"))?;
        // The membership entry at index 0 changes no record.
        let expected = self.reference.digests[usize::try_from(applied).map_err(error_text)?];
        ensure(state_meta.digest.to_bytes() == expected, || {
            format!("the state at index {applied} differs from the reference run")
        })?;
        let files = crate::AuditFiles(node.store.clone());
        for (index, expected) in (FIRST_AUDITED_INDEX..=applied).zip(&self.reference.leaves) {
            let actual = files.leaf(index - FIRST_AUDITED_INDEX);
            let is_right = actual
                .as_ref()
                .map_or(self.requested.skipped.contains(&index), |it| it == expected);
            ensure(is_right, || format!("the leaf of entry {index} is {actual:?}"))?;
        }
        let newest = node.snapshots.newest().map_or(0, |file| file.index());
        ensure(newest >= purged, || {
            format!("the log begins at {purged}, the newest snapshot is of {newest}")
        })?;
        ensure(newest < committed.max(1), || {
            format!("the snapshot at index {newest} includes uncommitted entries")
        })?;
        Ok(applied)
    }
}

pub(super) fn ensure(holds: bool, reason: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(reason()) }
}
