//! Reads the files that a plan names, and plans again if one of them cannot be used.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::io::Read;

use crypto::backup::{DecryptingReader, Identities, OpenError};
use model::view;
use model_types::Time;

use super::catalog::Catalog;
use super::parallel::{self, CONCURRENT_REQUESTS};
use super::plan::{Plan, Planner};
use super::{BackupFailure, BackupReader, ChainSummary, LoadedBackup};
use crate::destination::{Destination, Entry};
use crate::increment::{Increment, IncrementError, base_hash};
use crate::names::{IncrementName, format_time};

/// Twice the most that a node keeps for one increment. It bounds the memory that a forged file takes.
const INCREMENT_BYTES_MAX: u64 = 256 << 20;

/// A full backup and the increments that have been applied to it.
struct PartialChain {
    base: Entry,
    backup: LoadedBackup,
    applied: Vec<IncrementName>,
    /// The hash that the next increment must name.
    hash: [u8; 32],
}

/// Why a plan could not be followed to its end.
enum Obstacle {
    /// The full backup at this path has changes from after `until`.
    TooRecent(String),
    /// The file at this path will never verify, but an earlier state may.
    Unusable(String, BackupFailure),
    /// The file may be intact, so falling back to an earlier state would lose keys needlessly.
    Fatal(BackupFailure),
}

impl Obstacle {
    fn new(file: &Entry, failure: BackupFailure) -> Self {
        match failure {
            BackupFailure::Damaged(_) => Self::Unusable(file.path.clone(), failure),
            BackupFailure::Inconclusive(_) => Self::Fatal(failure),
        }
    }
}

impl BackupReader<'_> {
    /// Reads the most recent state of one cluster from a folder or a bucket.
    pub fn read_destination(&self, source: &Destination) -> Result<LoadedBackup, BackupFailure> {
        let mut catalog = Catalog::read(source, self.identities, self.selection.cluster)?;
        let oldest = catalog.chains.iter().filter_map(|chain| Some(chain.name?.at)).min();
        let until = self.selection.until.unwrap_or(Time(u64::MAX));
        catalog.chains.retain(|chain| chain.name.is_none_or(|name| name.at <= until));
        let mut planner = Planner { until, rejected: BTreeSet::new() };
        let mut problems = Vec::new();
        let mut partial = None;
        loop {
            let misnamed = catalog.list_increments(source, planner.floor(&catalog.chains));
            for path in misnamed.map_err(|error| BackupFailure::inconclusive(source, &error))? {
                let cause = "it was renamed or forged: no node gives an increment such a name";
                self.tolerate(
                    BackupFailure::damaged(&source.locate(&path), &cause),
                    &mut problems,
                )?;
            }
            let plan = planner.plan(&catalog.chains);
            for gap in planner.gaps(&catalog.chains, plan.as_ref().map_or(0, Plan::index)) {
                self.tolerate(BackupFailure::damaged(source, &gap), &mut problems)?;
            }
            let Some(plan) = plan else {
                return Err(self.no_state(source, problems, oldest, &catalog.other_clusters));
            };
            match self.follow(source, &plan, &mut partial) {
                Ok(()) => break,
                Err(Obstacle::TooRecent(path)) => planner.rejected.insert(path),
                Err(Obstacle::Unusable(path, failure)) => {
                    self.tolerate(failure, &mut problems)?;
                    planner.rejected.insert(path)
                }
                Err(Obstacle::Fatal(failure)) => return Err(failure),
            };
        }
        let PartialChain { base, backup, applied, .. } = partial.expect("a plan was followed");
        let loaded = LoadedBackup::new(&source.to_string(), backup.records, backup.summary)?;
        let mut misplaced = catalog.misplaced.iter();
        if let Some((_, path)) = misplaced.find(|(at, _)| loaded.complete_at < *at && *at <= until)
        {
            let cause = "this increment has later changes, but is misplaced: it must be in a folder \
                         that is named like its full backup, with `-` and the cluster's id in place of `.age`";
            self.tolerate(BackupFailure::damaged(&source.locate(path), &cause), &mut problems)?;
        }
        // The replicated clock never goes back, so such an increment belongs to another history.
        let is_other_history = |name: IncrementName| {
            name.index <= loaded.summary.index && loaded.complete_at < name.at && name.at <= until
        };
        let latest = catalog.latest_increments(source);
        let latest = latest.map_err(|error| BackupFailure::inconclusive(source, &error))?;
        if let Some(file) = latest
            .iter()
            .find(|file| IncrementName::parse(file.name()).is_some_and(is_other_history))
        {
            let cause = "this increment is more recent than others with a higher log index, so the \
                         cluster was started from an old copy of its data. To use the more recent \
                         changes, copy only this folder and its full backup to an empty folder";
            let failure = BackupFailure::damaged(&source.locate(&file.path), &cause);
            self.tolerate(failure, &mut problems)?;
        }
        let chain = ChainSummary {
            full_backup: base.path,
            increments: applied.len(),
            problems: problems.iter().map(ToString::to_string).collect(),
            ignored: catalog.ignored,
        };
        Ok(LoadedBackup { chain: Some(chain), ..loaded })
    }

    /// Adds a problem to the list if the operator accepts an incomplete state, and otherwise fails.
    fn tolerate(
        &self,
        mut problem: BackupFailure,
        problems: &mut Vec<BackupFailure>,
    ) -> Result<(), BackupFailure> {
        let (text, advice) = match &mut problem {
            BackupFailure::Damaged(text) => (text, "To use an earlier state instead"),
            BackupFailure::Inconclusive(text) => {
                (text, "Check --identity. Only if that key is lost")
            }
        };
        if !self.selection.accepts_incomplete {
            *text = format!("{text}. {advice}, pass --accept-incomplete");
            return Err(problem);
        }
        if problems.iter().all(|known| known.to_string() != *text) {
            problems.push(problem);
        }
        Ok(())
    }

    fn no_state(
        &self,
        source: &Destination,
        problems: Vec<BackupFailure>,
        oldest: Option<Time>,
        other_clusters: &str,
    ) -> BackupFailure {
        if let Some(mut first) = problems.into_iter().next() {
            let (BackupFailure::Damaged(text) | BackupFailure::Inconclusive(text)) = &mut first;
            text.push_str(". No earlier state can be read either");
            return first;
        }
        let until = self.selection.until.map(|at| format!(" from before {}", format_time(at)));
        // A name has whole seconds, so round up to a time that `until` accepts.
        let oldest = until.as_ref().and(oldest).map(|at| Time(at.0 + 1000));
        let oldest =
            oldest.map(|at| format!(": the earliest possible time is {}", format_time(at)));
        let mut detail = until.unwrap_or_default() + &oldest.unwrap_or_default();
        if !other_clusters.is_empty() {
            detail += ". It also has backups of these clusters, which --cluster can choose:";
            detail += other_clusters;
        }
        BackupFailure::inconclusive(source, &format_args!("it has no full backup{detail}"))
    }

    /// Extends `partial` to the end of the plan, or replaces it if it is on another branch.
    fn follow(
        &self,
        source: &Destination,
        plan: &Plan<'_>,
        partial: &mut Option<PartialChain>,
    ) -> Result<(), Obstacle> {
        let reusable = partial.take().filter(|chain| {
            chain.base == *plan.base && plan.increments.starts_with(&chain.applied)
        });
        let chain = partial.insert(reusable.map_or_else(|| self.read_base(source, plan), Ok)?);
        let identities = self.identities;
        for names in plan.increments[chain.applied.len()..].chunks(CONCURRENT_REQUESTS) {
            let file = |name: &IncrementName| &plan.chain.increments[name];
            let contents = parallel::map(names, |name| fetch(source, file(name), identities));
            for (name, plaintext) in names.iter().zip(contents) {
                let path = source.locate(&file(name).path);
                plaintext
                    .and_then(|plaintext| chain.apply(&path, *name, &plaintext))
                    .map_err(|failure| Obstacle::new(file(name), failure))?;
                self.progress.increments(chain.applied.len(), plan.increments.len());
            }
        }
        Ok(())
    }

    fn read_base(&self, source: &Destination, plan: &Plan<'_>) -> Result<PartialChain, Obstacle> {
        let base = plan.base;
        let path = source.locate(&base.path);
        let unreadable = |error| Obstacle::Fatal(BackupFailure::inconclusive(&path, &error));
        let bytes = source.size(base).map_err(unreadable)?;
        let file = self.progress.full_backup(source.open(base).map_err(unreadable)?, bytes);
        let mut reader =
            DecryptingReader::start(self.identities, file).map_err(|error| match error {
                OpenError::Io(error) => unreadable(error),
                OpenError::NotABackup | OpenError::OtherRecipients => {
                    Obstacle::Unusable(base.path.clone(), BackupFailure::of_open(&path, &error))
                }
            })?;
        let backup =
            self.verify_full(&path, &mut reader).map_err(|failure| Obstacle::new(base, failure))?;
        let index = backup.summary.index;
        let cluster = backup.cluster.id;
        if (Some(cluster), index) != (plan.chain.cluster, plan.chain.base_index) {
            let cause =
                format!("it was replaced by a backup of the cluster {cluster} at index {index}");
            return Err(Obstacle::new(base, BackupFailure::damaged(&path, &cause)));
        }
        if self.is_too_recent(&backup) {
            return Err(Obstacle::TooRecent(base.path.clone()));
        }
        let hash = base_hash(index, &backup.summary.digest);
        Ok(PartialChain { base: base.clone(), backup, applied: Vec::new(), hash })
    }
}

impl PartialChain {
    /// Verifies a decrypted increment and applies it. A failure changes nothing.
    fn apply(&mut self, path: &str, name: IncrementName, file: &[u8]) -> Result<(), BackupFailure> {
        let damaged = |cause: &dyn Display| BackupFailure::damaged(&path, cause);
        let LoadedBackup { records, summary, .. } = &mut self.backup;
        let secret = view::increment_secret(records).map_err(|error| damaged(&error))?;
        let secret = secret.ok_or_else(|| damaged(&IncrementError::NotAuthentic))?;
        let increment = Increment::verify(file, &secret).map_err(|error| match error {
            IncrementError::NotAuthentic => damaged(&error),
            IncrementError::UnknownFormat => BackupFailure::inconclusive(&path, &error),
        })?;
        let hash = crypto::sha256(file);
        let actual = increment.name(&hash);
        if actual != name {
            return Err(damaged(&format_args!(
                "it is out of order: it has the contents of {actual}"
            )));
        }
        if (increment.cluster, increment.previous) != (summary.cluster, self.hash) {
            return Err(damaged(&"it belongs to another chain"));
        }
        records
            .apply(summary, &increment.delta)
            .map_err(|error| BackupFailure::of_read(&path, &error))?;
        self.hash = hash;
        self.applied.push(name);
        Ok(())
    }
}

/// Downloads and decrypts an increment.
fn fetch(
    source: &Destination,
    file: &Entry,
    identities: &Identities,
) -> Result<Vec<u8>, BackupFailure> {
    let path = source.locate(&file.path);
    let unreadable = |error| BackupFailure::inconclusive(&path, &error);
    if source.size(file).map_err(unreadable)? > INCREMENT_BYTES_MAX {
        let cause = format!("an increment must have at most {INCREMENT_BYTES_MAX} bytes");
        return Err(BackupFailure::damaged(&path, &cause));
    }
    let reader = DecryptingReader::start(identities, source.open(file).map_err(unreadable)?);
    let mut reader = reader.map_err(|error| match error {
        OpenError::Io(error) => unreadable(error),
        // The identities opened the full backup, and a whole chain has the same recipients.
        OpenError::NotABackup | OpenError::OtherRecipients => {
            BackupFailure::damaged(&path, &"its header is truncated, damaged or forged")
        }
    })?;
    let mut plaintext = Vec::new();
    reader.read_to_end(&mut plaintext).map_err(|error| BackupFailure::of_read(&path, &error))?;
    Ok(plaintext)
}
