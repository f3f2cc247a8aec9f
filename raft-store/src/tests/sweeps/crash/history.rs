//! Histories of one replica's storage: random steps, and what should come of them.

use std::collections::BTreeMap;

use openraft::RaftSnapshotBuilder;
use openraft::storage::{RaftLogStorage, RaftStateMachine};
use wal::fault::Random;

use super::node::{LONGEST, Node, UNCOMMITTED, open, term, text};
use super::reference::Reference;
use crate::config::Config;
use crate::fatal::Fatal;
use crate::files::write_durably;
use crate::recovery;
use crate::types::{Vote, log_id};

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Step {
    Create,
    /// Entries that are committed and applied.
    Append(u64),
    /// Entries of a leader that is then deposed. The next leader truncates them.
    Uncommitted(u64),
    Truncate,
    Vote,
    Flush,
    Snapshot,
    /// A snapshot during which so many entries are applied. The state moves onto it, and they are
    /// copied.
    Rebase(u64),
    /// A snapshot that is superseded by a leader's while it is built.
    Overtaken,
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
            Self::Overtaken => "overtaken build",
            Self::Purge => "purge",
            Self::Install => "install and switch",
            Self::Reopen => "stop and start",
        }
    }
}

/// Every kind of step, in a different order for each seed.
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
    steps.extend([Step::Append(2), Step::Vote, Step::Overtaken, Step::Append(1), Step::Reopen]);
    steps
}

/// The expected content of the log and the vote.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Model {
    pub(super) created: bool,
    pub(super) vote: u64,
    pub(super) purged: Option<u64>,
    /// Term and number by index.
    pub(super) entries: BTreeMap<u64, (u64, u64)>,
    /// Everything before this index is committed; later entries are not.
    pub(super) committed: u64,
    /// The last snapshot from a leader. A start purges the log up to it if nothing else did.
    pub(super) installed: Option<u64>,
    /// Entries that came in a leader's snapshot, without their leaves.
    pub(super) skipped: Vec<u64>,
}

impl Model {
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

/// Runs a history on one disk until something fails.
pub(super) struct Run<'a> {
    reference: &'a Reference,
    config: Config,
    pub(super) node: Option<Node>,
    /// What was acknowledged.
    pub(super) acknowledged: Model,
    /// What was acknowledged or requested. All of the difference, or a part, may have happened.
    pub(super) requested: Model,
    pub(super) step: Step,
}

impl<'a> Run<'a> {
    pub(super) fn new(reference: &'a Reference, config: Config) -> Self {
        let (acknowledged, requested) = (Model::default(), Model::default());
        Self { reference, config, node: None, acknowledged, requested, step: Step::Create }
    }

    pub(super) async fn all(&mut self, steps: &[Step]) {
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
                let made = recovery::create(&self.config, &Fatal::new()).map_err(text)?;
                model.created = true;
                *node = Some(Node::of(made, &self.config));
            }
            (Step::Reopen, node) => {
                node.take().ok_or("it is closed")?.close().await?;
                *node = Some(open(&self.config)?);
            }
            (_, None) => return Err("it is closed".into()),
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
                node.log.truncate_after(model.last_committed()).await.map_err(text)?;
            }
            (Step::Vote, Some(node)) => {
                model.vote += 1;
                let vote = Vote::new(model.vote + 2 * LONGEST, 1);
                node.log.save_vote(&vote).await.map_err(text)?;
            }
            (Step::Flush, Some(node)) => node.store.flush().await.map_err(text)?,
            (Step::Snapshot | Step::Rebase(_) | Step::Overtaken, Some(node)) => {
                let mut builder = node.machine.get_snapshot_builder().await;
                if let Step::Rebase(count) = step {
                    self.append(count).await?;
                } else if step == Step::Overtaken {
                    self.install().await?;
                }
                builder.build_snapshot().await.map_err(text)?;
            }
            (Step::Purge, Some(node)) => {
                let upto = node.snapshots.purgeable_index().min(node.store.durable_index());
                if upto > 0 && Some(upto) > model.purged {
                    model.purge(upto);
                    node.log.purge(log_id(term(upto), upto)).await.map_err(text)?;
                }
            }
            (Step::Install, Some(_)) => return self.install().await,
        }
        Ok(())
    }

    pub(super) async fn append(&mut self, count: u64) -> Result<(), String> {
        let (model, node) = (&mut self.requested, self.node.as_mut().ok_or("it is closed")?);
        if model.next() + count > LONGEST || model.next() > model.committed {
            return Ok(());
        }
        let first = model.next();
        let new: Vec<_> = (first..first + count).map(|index| (index, term(index), index)).collect();
        model.entries.extend(new.iter().map(|(index, term, n)| (*index, (*term, *n))));
        model.committed = model.next();
        node.append(new).await?;
        // From here on they are acknowledged, whatever happens to the rest of the step.
        self.acknowledged = model.clone();
        node.log.save_committed(model.last_committed()).await.map_err(text)?;
        node.apply(first..=first + count - 1).await
    }

    pub(super) async fn install(&mut self) -> Result<(), String> {
        let (model, node) = (&mut self.requested, self.node.as_mut().ok_or("it is closed")?);
        let Some((index, (meta, bytes))) =
            self.reference.leader_snapshots.range(model.next()..).next()
        else {
            return Ok(());
        };
        let path = node.snapshots.temporary_path();
        write_durably(&*self.config.files, &path, bytes).map_err(text)?;
        let file = node.snapshots.verify(&path).map_err(text)?;
        // In openraft's order: first truncate what conflicts, last purge the log before the
        // snapshot.
        model.truncate();
        node.log.truncate_after(model.last_committed()).await.map_err(text)?;
        self.acknowledged = model.clone();
        // A leader's snapshot holds committed entries, whether it arrives or not.
        model.skipped.extend(model.committed..=*index);
        model.committed = index + 1;
        model.installed = Some(*index);
        node.machine.install_snapshot(meta, file).await.map_err(text)?;
        model.purge(*index);
        node.log.purge(log_id(term(*index), *index)).await.map_err(text)
    }
}
