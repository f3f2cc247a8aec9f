//! Reads the files that a plan names, and plans again if one of them cannot be used.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::io::Read;

use crypto::backup::{DecryptingReader, Identities, OpenError};
use model::view;
use model_types::Time;

use super::catalog::Catalog;
use super::parallel::{self, CONCURRENT_REQUESTS};
use super::plan::{Chain, Plan, Planner};
use super::problem::{Problem, tolerate};
use super::{BackupFailure, BackupReader, ChainSummary, LoadedBackup, Selection, abridge};
use crate::destination::{Destination, Entry};
use crate::increment::{Increment, IncrementError, base_hash};
use crate::names::{IncrementName, format_time};

/// Twice the most that a node keeps for one increment. It bounds the memory that a forged file takes.
const INCREMENT_BYTES_MAX: u64 = 256 << 20;
/// Larger increments are fetched one at a time.
const CONCURRENT_BYTES_MAX: u64 = 8 << 20;

/// A full backup and the increments that have been applied to it.
struct PartialChain {
    base: Entry,
    base_index: u64,
    backup: LoadedBackup,
    applied: Vec<IncrementName>,
    /// The hash that the next increment must name.
    hash: [u8; 32],
}

/// Why a plan could not be followed to its end.
enum Obstacle {
    /// The full backup has changes up to this time, which is after `until`.
    TooRecent(Time),
    /// The file at this path cannot be used.
    Unusable(String, Problem),
}

impl BackupReader<'_> {
    /// Reads the most recent state of the cluster whose chains are in `catalog`.
    pub(super) fn read_chains(
        &self,
        source: &Destination,
        mut catalog: Catalog,
    ) -> Result<LoadedBackup, BackupFailure> {
        let Selection { until, accepts_incomplete, .. } = self.selection;
        let until = until.unwrap_or(Time(u64::MAX));
        let mut postponed =
            catalog.chains.extract_if(.., |chain| chain.is_named_after(until)).collect();
        let mut planner = Planner { until, rejected: BTreeSet::new(), too_recent: BTreeMap::new() };
        // Each file that cannot be used, with the highest log index that it would have led to.
        let mut unusable: Vec<(u64, Problem)> = Vec::new();
        let mut partial = None;
        let mut problems = loop {
            catalog.list_increments(source, planner.floor(&catalog.chains));
            let plan = planner.plan(&catalog.chains);
            let reached = plan.as_ref().map_or(0, Plan::index);
            let needed = unusable.iter().filter(|(index, _)| *index > reached);
            let needed = needed.map(|(_, problem)| problem).chain(&catalog.unidentified).cloned();
            let gaps = planner.gaps(&catalog.chains, reached);
            let gaps = gaps.iter().map(|gap| Problem::damaged(source, gap));
            let verdict = tolerate(needed.chain(gaps), accepts_incomplete);
            if let Some(plan) = plan.as_ref().filter(|_| verdict.is_ok())
                && let Err(obstacle) = self.follow(source, plan, &mut partial)
            {
                let (path, late_time) = match obstacle {
                    Obstacle::TooRecent(at) => (plan.base.path.clone(), Some(at)),
                    Obstacle::Unusable(path, problem) => {
                        // A late name is believed unless the file or an increment contradicts it.
                        let named_at = plan.chain.name.map(|name| name.at);
                        let late = named_at.filter(|at| *at > until && plan.increments.is_empty());
                        unusable.push((if late.is_some() { 0 } else { reached }, problem));
                        (path, late)
                    }
                };
                planner.too_recent.extend(late_time.map(|at| (plan.chain.base_index, at)));
                planner.rejected.insert(path);
                continue;
            }
            let has_plan = plan.is_some();
            let misdated = planner.take_misdated(&catalog.chains, &mut postponed, reached);
            if !misdated.is_empty() {
                catalog.chains.extend(misdated);
            } else if has_plan {
                break verdict?;
            } else {
                return Err(self.no_state(source, verdict?, &planner));
            }
        };
        let mut state = partial.expect("a plan was followed");
        let PartialChain { backup, .. } = state;
        state.backup = LoadedBackup::new(&source.to_string(), backup.records, backup.summary)?;
        let hidden = hidden_changes(source, &catalog, &planner, &state)?;
        problems.extend(tolerate(hidden, accepts_incomplete)?);

        let index = state.backup.summary.index;
        let untried = catalog.chains.iter().filter(|chain| {
            chain.base.as_ref().is_some_and(|base| !planner.rejected.contains(&base.path))
        });
        let harmless = unusable.iter().filter(|(reach, _)| *reach <= index);
        let harmless = harmless
            .map(|(_, problem)| problem)
            .chain(untried.filter_map(|chain| chain.problem.as_ref()))
            .map(|problem| problem.failure.to_string());
        let chain = ChainSummary {
            is_complete_at_until: self.is_complete_at(until, source, &catalog.chains, &state),
            ignored: abridge(harmless.chain(catalog.ignored).collect()),
            problems: abridge(problems.iter().map(ToString::to_string).collect()),
            increments: state.applied.len(),
            full_backup: state.base.path,
            has_other_clusters: false,
        };
        Ok(LoadedBackup { chain: Some(chain), ..state.backup })
    }

    fn no_state(
        &self,
        source: &Destination,
        problems: Vec<BackupFailure>,
        planner: &Planner,
    ) -> BackupFailure {
        if let Some(first) = problems.into_iter().next() {
            return first.append(". No earlier state can be read either");
        }
        let until = self.selection.until.map(|at| format!(" from before {}", format_time(at)));
        let oldest = planner.too_recent.values().min();
        let oldest =
            oldest.map(|at| format!(": the earliest possible time is {}", format_time(*at)));
        let detail = until.unwrap_or_default() + &oldest.unwrap_or_default();
        BackupFailure::inconclusive(source, &format_args!("it has no full backup{detail}"))
    }

    /// Whether `state` is known to have every change up to `until`. After an outage, the next
    /// increment has changes from both sides of that time. It records when the first was made.
    fn is_complete_at(
        &self,
        until: Time,
        source: &Destination,
        chains: &[Chain],
        state: &PartialChain,
    ) -> bool {
        let first_omitted = || {
            let chain = chains.iter().find(|chain| chain.base.as_ref() == Some(&state.base))?;
            let is_next = |name: &IncrementName| name.after == state.backup.summary.index;
            let (name, file) = chain.increments.iter().rfind(|(name, _)| is_next(name))?;
            let plaintext = fetch(source, file, self.identities).ok()?;
            let increment = state.verify(&file.path, *name, &plaintext).ok()?;
            let records = increment.delta.records.iter();
            let changed: BTreeMap<_, _> = records
                .filter_map(|(key, value)| Some((key.to_vec(), value.as_ref()?.to_vec())))
                .collect();
            let progress = view::backup_progress(&changed).ok()?;
            let progress = progress.filter(|progress| progress.last_change > name.after);
            progress.map_or(Some(name.at), |progress| progress.behind_since)
        };
        self.selection.until.is_some()
            && (state.backup.complete_at == until || first_omitted().is_some_and(|at| at > until))
    }

    /// Extends `partial` to the end of the plan, or replaces it if it is on another branch.
    fn follow(
        &self,
        source: &Destination,
        plan: &Plan<'_>,
        partial: &mut Option<PartialChain>,
    ) -> Result<(), Obstacle> {
        let chain = match partial {
            Some(chain)
                if chain.base == *plan.base && plan.increments.starts_with(&chain.applied) =>
            {
                chain
            }
            _ => {
                // Free the scratch space, unless the next full backup may be too recent.
                partial.take_if(|_| self.selection.until.is_none());
                let backup = self.read_base(source, plan);
                let backup = backup
                    .map_err(|problem| Obstacle::Unusable(plan.base.path.clone(), problem))?;
                if self.is_too_recent(&backup) {
                    return Err(Obstacle::TooRecent(backup.complete_at));
                }
                let base_index = backup.summary.index;
                let hash = base_hash(base_index, &backup.summary.digest);
                let base = plan.base.clone();
                partial.insert(PartialChain { base, base_index, backup, applied: Vec::new(), hash })
            }
        };
        let identities = self.identities;
        for names in plan.increments[chain.applied.len()..].chunks(CONCURRENT_REQUESTS) {
            let file = |name: &IncrementName| &plan.chain.increments[name];
            let contents = parallel::map(names, |name| match source.size(file(name)) {
                Ok(bytes) if bytes > CONCURRENT_BYTES_MAX => None,
                Ok(_) => Some(fetch(source, file(name), identities)),
                Err(error) => Some(Err(Problem::of_read(&source.locate(&file(name).path), &error))),
            });
            for (name, plaintext) in names.iter().zip(contents) {
                let path = source.locate(&file(name).path);
                plaintext
                    .unwrap_or_else(|| fetch(source, file(name), identities))
                    .and_then(|plaintext| Ok(chain.apply(&path, *name, &plaintext)?))
                    .map_err(|problem| Obstacle::Unusable(file(name).path.clone(), problem))?;
                self.progress.increments(chain.applied.len(), plan.increments.len());
            }
        }
        Ok(())
    }

    fn read_base(&self, source: &Destination, plan: &Plan<'_>) -> Result<LoadedBackup, Problem> {
        if let Some(problem) = &plan.chain.problem {
            return Err(problem.clone());
        }
        let path = source.locate(&plan.base.path);
        let unreadable = |error| Problem::of_read(&path, &error);
        let bytes = source.size(plan.base).map_err(unreadable)?;
        let file = self.progress.full_backup(source.open(plan.base).map_err(unreadable)?, bytes);
        let reader = DecryptingReader::start(self.identities, file);
        let mut reader = reader.map_err(|error| Problem::of_open(&path, &error))?;
        let backup = self.verify_full(&path, &mut reader)?;
        let index = backup.summary.index;
        let cluster = backup.cluster.id;
        if (Some(cluster), index) != (plan.chain.cluster, plan.chain.base_index) {
            let cause =
                format!("it was replaced by a backup of the cluster {cluster} at index {index}");
            return Err(Problem::damaged(&path, &cause));
        }
        Ok(backup)
    }
}

/// Finds the files that no plan could use, but that may have later changes than `state`.
fn hidden_changes(
    source: &Destination,
    catalog: &Catalog,
    planner: &Planner,
    state: &PartialChain,
) -> Result<Vec<Problem>, BackupFailure> {
    let LoadedBackup { records, summary, complete_at, .. } = &state.backup;
    let mut problems = Vec::new();
    for (chain, problem) in &catalog.doubts {
        let record = view::backup_chain(records, chain.cluster, chain.base.index);
        let record = record.map_err(|error| BackupFailure::damaged(source, &error))?;
        let has_ended =
            chain.base.index < state.base_index && record.is_none_or(|record| record.end.is_some());
        if !has_ended && !planner.too_recent.contains_key(&chain.base.index) {
            problems.push(problem.clone());
        }
    }
    // The replicated clock stands still while it is ahead, and then only the log index advances.
    let is_later = |name: IncrementName| {
        (name.at, name.index) > (*complete_at, summary.index) && name.at <= planner.until
    };
    let stray = catalog.strays.iter().find(|stray| is_later(stray.name));
    problems.extend(stray.map(|stray| Problem::damaged(&source.locate(&stray.path), &stray.cause)));

    // The replicated clock never goes back, so such an increment belongs to another history.
    let latest = catalog.latest_increments(source);
    let latest = latest.map_err(|error| BackupFailure::inconclusive(source, &error))?;
    let other = latest.iter().find(|(name, _)| name.index <= summary.index && is_later(*name));
    let cause = "this increment is more recent than others with a higher log index, so the \
                 cluster was started from an old copy of its data. To use the more recent \
                 changes, copy only this folder and its full backup to an empty folder";
    problems.extend(other.map(|(_, file)| Problem::damaged(&source.locate(&file.path), &cause)));
    Ok(problems)
}

impl PartialChain {
    /// Verifies a decrypted increment and applies it. A failure changes nothing.
    fn apply(&mut self, path: &str, name: IncrementName, file: &[u8]) -> Result<(), BackupFailure> {
        let increment = self.verify(path, name, file)?;
        let LoadedBackup { records, summary, .. } = &mut self.backup;
        records
            .apply(summary, &increment.delta)
            .map_err(|error| BackupFailure::of_read(&path, &error))?;
        self.hash = crypto::sha256(file);
        self.applied.push(name);
        Ok(())
    }

    /// Checks that a decrypted increment is authentic, and is the next one.
    fn verify(
        &self,
        path: &str,
        name: IncrementName,
        file: &[u8],
    ) -> Result<Increment, BackupFailure> {
        let damaged = |cause: &dyn Display| BackupFailure::damaged(&path, cause);
        let LoadedBackup { records, summary, .. } = &self.backup;
        let secret = view::increment_secret(records).map_err(|error| damaged(&error))?;
        let secret = secret.ok_or_else(|| damaged(&IncrementError::NotAuthentic))?;
        let increment = Increment::verify(file, &secret).map_err(|error| match error {
            IncrementError::NotAuthentic => damaged(&error),
            IncrementError::UnknownFormat => BackupFailure::inconclusive(&path, &error),
        })?;
        let actual = increment.name(&crypto::sha256(file));
        if actual != name {
            return Err(damaged(&format_args!(
                "it is out of order: it has the contents of {actual}"
            )));
        }
        if (increment.cluster, increment.previous) != (summary.cluster, self.hash) {
            return Err(damaged(&"it belongs to another chain"));
        }
        Ok(increment)
    }
}

/// Downloads and decrypts an increment.
fn fetch(source: &Destination, file: &Entry, identities: &Identities) -> Result<Vec<u8>, Problem> {
    let path = source.locate(&file.path);
    let unreadable = |error| Problem::of_read(&path, &error);
    if source.size(file).map_err(unreadable)? > INCREMENT_BYTES_MAX {
        let cause = format!("an increment must have at most {INCREMENT_BYTES_MAX} bytes");
        return Err(Problem::damaged(&path, &cause));
    }
    let content = source.open(file).map_err(unreadable)?.take(INCREMENT_BYTES_MAX);
    let mut reader = match DecryptingReader::start(identities, content) {
        Ok(reader) => reader,
        Err(OpenError::Io(error)) => return Err(unreadable(error)),
        // The identities opened the full backup, and a whole chain has the same recipients.
        Err(_) => {
            return Err(Problem::damaged(&path, &"its header is truncated, damaged or forged"));
        }
    };
    let mut plaintext = Vec::new();
    reader.read_to_end(&mut plaintext).map_err(unreadable)?;
    Ok(plaintext)
}
