//! Generates random sequences of storage operations for the crash test, and models their expected
//! results.

use std::collections::BTreeMap;

use openraft::RaftSnapshotBuilder;
use openraft::storage::{RaftLogStorage, RaftStateMachine};
use wal::fault::Random;

use super::node::{ENTRIES_MAX, NodeStorage, UNCOMMITTED, error_text, open, term};
use super::reference::ReferenceRun;
use crate::config::Config;
use crate::fatal::FatalSignal;
use crate::recovery;
use crate::storage::files::write_durably;
use crate::types::{Vote, log_id};

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Step {
    Create,
    /// Appends, commits and applies this many entries.
    Append(u64),
    /// Appends this many entries without committing them, like a leader that is about to be
    /// deposed.
    Uncommitted(u64),
    Truncate,
    Vote,
    Flush,
    Snapshot,
    /// Builds a snapshot and applies this many log entries during the build. Their changes must
    /// survive when the state machine switches to the new snapshot.
    Rebase(u64),
    /// Installs a leader's snapshot while a local snapshot is being built.
    InstallDuringBuild,
    Purge,
    /// Installs a snapshot of a leader that is ahead.
    Install,
    Reopen,
}

impl Step {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Append(_) => "append and apply",
            Self::Uncommitted(_) => "append",
            Self::Truncate => "truncate",
            Self::Vote => "vote",
            Self::Flush => "flush",
            Self::Snapshot => "snapshot build",
            Self::Rebase(_) => "rebase",
            Self::InstallDuringBuild => "overtaken build",
            Self::Purge => "purge",
            Self::Install => "install and switch",
            Self::Reopen => "stop and start",
        }
    }
}

/// Generates a sequence of storage operations of every kind, in an order that depends on `seed`.
pub(super) fn history(seed: u64) -> Vec<Step> {
    let mut random = Random(seed);
    let mut steps = vec![Step::Create, Step::Append(4), Step::Vote];
    for _ in 0..22 {
        match random.below(16) {
            0..=4 => steps.push(Step::Append(1 + random.below(6))),
            5..=6 => {
                steps.push(Step::Uncommitted(1 + random.below(4)));
                steps.push(if random.below(2) == 0 { Step::Vote } else { Step::Flush });
                steps.push(Step::Truncate);
            }
            7..=8 => steps.push(Step::Vote),
            9 => steps.push(Step::Flush),
            10..=11 => steps.extend([Step::Append(1 + random.below(3)), Step::Snapshot]),
            12 => steps.extend([Step::Append(1), Step::Rebase(1 + random.below(4))]),
            13 => steps.push(Step::Purge),
            14 => steps.push(Step::Reopen),
            _ => steps.push(Step::Install),
        }
    }
    steps.extend([Step::Append(2), Step::Snapshot, Step::Append(3), Step::Rebase(3), Step::Purge]);
    steps.extend([Step::Append(1), Step::Flush, Step::Append(1), Step::Reopen, Step::Install]);
    steps.extend([
        Step::Append(2),
        Step::Vote,
        Step::InstallDuringBuild,
        Step::Append(1),
        Step::Reopen,
    ]);
    steps
}

/// The expected content of the log and the vote.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct StorageModel {
    pub(super) created: bool,
    pub(super) vote: u64,
    pub(super) purged: Option<u64>,
    /// Maps each log index to the entry's term and the number from which its test payload is
    /// generated.
    pub(super) entries: BTreeMap<u64, (u64, u64)>,
    /// Everything before this index is committed; later entries are not.
    pub(super) committed: u64,
    /// The index of the last snapshot installed from a leader. Startup may purge the log up to it.
    pub(super) installed: Option<u64>,
    /// The indexes of entries skipped by installing a snapshot. Their audit leaves may be missing.
    pub(super) skipped: Vec<u64>,
}

impl StorageModel {
    pub(super) fn next(&self) -> u64 {
        self.entries.keys().next_back().map_or(self.committed, |last| last + 1)
    }

    pub(super) fn last_committed(&self) -> Option<crate::types::LogId> {
        self.committed.checked_sub(1).map(|last| log_id(term(last), last))
    }

    pub(super) fn truncate(&mut self) {
        let committed = self.committed;
        self.entries.retain(|index, _| *index < committed);
    }

    pub(super) fn purge(&mut self, upto: u64) {
        self.purged = self.purged.max(Some(upto));
        self.entries.retain(|index, _| *index > upto);
    }
}

/// Runs a sequence of storage operations on one disk until one fails.
pub(super) struct HistoryRunner<'a> {
    reference: &'a ReferenceRun,
    config: Config,
    pub(super) node: Option<NodeStorage>,
    /// The expected contents of the storage after all acknowledged operations.
    pub(super) acknowledged: StorageModel,
    /// The expected contents including the operation in progress, which a crash may leave undone or
    /// partly done.
    pub(super) requested: StorageModel,
    pub(super) step: Step,
}

impl<'a> HistoryRunner<'a> {
    pub(super) fn new(reference: &'a ReferenceRun, config: Config) -> Self {
        let acknowledged = StorageModel::default();
        let requested = StorageModel::default();
        Self { reference, config, node: None, acknowledged, requested, step: Step::Create }
    }

    pub(super) async fn run_all(&mut self, steps: &[Step]) {
        for step in steps {
            self.step = *step;
            if self.step(*step).await.is_err() {
                return;
            }
            self.acknowledged = self.requested.clone();
        }
    }

    pub(super) async fn step(&mut self, step: Step) -> Result<(), String> {
        let model = &mut self.requested;
        match (step, &mut self.node) {
            (Step::Create, node) => {
                let created =
                    recovery::create(&self.config, &FatalSignal::new()).map_err(error_text)?;
                model.created = true;
                *node = Some(NodeStorage::new(created, &self.config));
            }
            (Step::Reopen, node) => {
                node.take().ok_or("the storage is closed")?.close().await?;
                *node = Some(open(&self.config)?);
            }
            (_, None) => return Err("the storage is closed".into()),
            (Step::Append(count), Some(_)) => return self.append(count).await,
            (Step::Uncommitted(count), Some(node)) => {
                let between = term(model.committed) - 1;
                let first = model.next();
                let new: Vec<_> = (first..first + count)
                    .map(|index| (index, between, UNCOMMITTED + index + between))
                    .collect();
                model.entries.extend(new.iter().map(|(index, term, n)| (*index, (*term, *n))));
                node.append(new).await?;
            }
            (Step::Truncate, Some(node)) => {
                model.truncate();
                node.log.truncate_after(model.last_committed()).await.map_err(error_text)?;
            }
            (Step::Vote, Some(node)) => {
                model.vote += 1;
                let vote = Vote::new(model.vote + 2 * ENTRIES_MAX, 1);
                node.log.save_vote(&vote).await.map_err(error_text)?;
            }
            (Step::Flush, Some(node)) => node.store.flush().await.map_err(error_text)?,
            (Step::Snapshot | Step::Rebase(_) | Step::InstallDuringBuild, Some(node)) => {
                let mut builder = node.machine.get_snapshot_builder().await;
                if let Step::Rebase(count) = step {
                    self.append(count).await?;
                } else if step == Step::InstallDuringBuild {
                    self.install().await?;
                }
                builder.build_snapshot().await.map_err(error_text)?;
            }
            (Step::Purge, Some(node)) => {
                let upto = node.snapshots.purgeable_index().min(node.store.durable_index());
                if upto > 0 && Some(upto) > model.purged {
                    model.purge(upto);
                    node.purge(upto).await?;
                }
            }
            (Step::Install, Some(_)) => return self.install().await,
        }
        Ok(())
    }

    pub(super) async fn append(&mut self, count: u64) -> Result<(), String> {
        let model = &mut self.requested;
        let node = self.node.as_mut().ok_or("the storage is closed")?;
        if model.next() + count > ENTRIES_MAX || model.next() > model.committed {
            return Ok(());
        }
        let first = model.next();
        let new: Vec<_> = (first..first + count).map(|index| (index, term(index), index)).collect();
        model.entries.extend(new.iter().map(|(index, term, n)| (*index, (*term, *n))));
        model.committed = model.next();
        node.append(new).await?;
        // The entries are now acknowledged, so they must survive a crash in the rest of this step.
        self.acknowledged = model.clone();
        node.log.save_committed(model.last_committed()).await.map_err(error_text)?;
        node.apply(first..=first + count - 1).await
    }

    pub(super) async fn install(&mut self) -> Result<(), String> {
        let model = &mut self.requested;
        let node = self.node.as_mut().ok_or("the storage is closed")?;
        let Some((index, (meta, bytes))) =
            self.reference.leader_snapshots.range(model.next()..).next()
        else {
            return Ok(());
        };
        let path = node.snapshots.temporary_path();
        write_durably(&*self.config.files, &path, bytes).map_err(error_text)?;
        let file = node.snapshots.verify(&path).map_err(error_text)?;
        // Follow openraft's order: truncate conflicting entries, install the snapshot, then purge
        // the log.
        model.truncate();
        node.log.truncate_after(model.last_committed()).await.map_err(error_text)?;
        self.acknowledged = model.clone();
        // The entries in a leader's snapshot are committed, even if installing it fails.
        model.skipped.extend(model.committed..=*index);
        model.committed = index + 1;
        model.installed = Some(*index);
        node.machine.install_snapshot(meta, file).await.map_err(error_text)?;
        model.purge(*index);
        node.purge(*index).await
    }
}
