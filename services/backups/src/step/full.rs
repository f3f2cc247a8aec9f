//! Takes one full backup, starts its chain, and has the expired backups deleted.

use std::collections::VecDeque;
use std::time::Duration;

use backup_store::messages::{ChainReport, VerifiedBackup};
use backup_store::{BackupName, ChainName, base_hash};
use model::{ChainHead, ChainRecord, DestinationReport};
use model_types::Time;
use tokio::time::Instant;

use super::monitor::{emptied_folder, may_be_unmounted};
use super::{Action, Event, Failure, Input, Inspection, Output, Snapshot};

/// How long a folder may make no progress with a small backup.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Syncing a file shows no progress, so the timeout grows by a second for this many bytes.
const SYNC_BYTES_PER_SECOND: u64 = 4 << 20;
/// The timeout doubles this often, so that a folder that is only slow still gets its backups.
const STALL_DOUBLINGS_MAX: u32 = 4;
/// How long a report, or a new chain's catching up, may take. It allows for an election.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Why the leader asks for a full backup.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum BackupReason {
    Schedule,
    NewChain,
}

#[derive(Debug, Default)]
pub(crate) struct FullBackup {
    attempt: Option<Attempt>,
    stall_doublings: u32,
    /// The failure of the last attempt.
    last_failure: Option<FailedAttempt>,
    /// The last failure that operators must know of.
    reported_failure: Option<FailedAttempt>,
}

#[derive(Debug)]
struct Attempt {
    reason: BackupReason,
    /// The journal must keep the changes after this log index, for the first increment.
    started_at_index: u64,
    /// The base indexes of the chains that must stay if no new one starts: the current one, and the
    /// one which shows that the folder is mounted.
    old_chains: Vec<u64>,
    /// The actions that are already known to follow.
    planned: VecDeque<Action>,
    /// When the last action succeeded.
    advanced_at: Instant,
    snapshot: Option<Snapshot>,
    stored: Option<(BackupName, VerifiedBackup)>,
    error: Option<String>,
    is_deleting: bool,
}

#[derive(Clone, Debug)]
struct FailedAttempt {
    at: Time,
    index: u64,
    reason: String,
}

impl FullBackup {
    /// Starts a backup, unless one is running.
    pub(crate) fn begin(&mut self, input: Input<'_>, reason: BackupReason) -> bool {
        let is_idle = self.attempt.is_none();
        self.attempt.get_or_insert_with(|| Attempt {
            reason,
            started_at_index: input.state.index,
            old_chains: input.state.chain.iter().map(|chain| chain.head.base_index).collect(),
            // A snapshot is expensive, so first make sure that the destination responds.
            planned: [Action::Inspect { records_found: false }, Action::Snapshot].into(),
            advanced_at: input.now,
            snapshot: None,
            stored: None,
            error: None,
            is_deleting: false,
        });
        is_idle
    }

    pub(super) fn step(&mut self, input: Input<'_>, event: Option<&Event>) -> Action {
        let Some(attempt) = &mut self.attempt else { return Action::IDLE };
        let has_time = input.now - attempt.advanced_at < COMMIT_TIMEOUT;
        match event.map(|event| (event, &event.result)) {
            None => {}
            Some((event, Ok(output))) => {
                if matches!(output, Output::Backup(_))
                    && input.now - event.started_at < STALL_TIMEOUT
                {
                    self.stall_doublings = 0;
                }
                attempt.advance(input, output, self.stall_doublings);
            }
            Some((Event { action: action @ Action::Report(_), .. }, Err(_))) if has_time => {
                attempt.planned.push_front(action.clone());
                return Action::Wait(RETRY_DELAY);
            }
            Some((_, Err(failure))) => {
                if matches!(failure, Failure::Stalled(_)) {
                    self.stall_doublings = STALL_DOUBLINGS_MAX.min(self.stall_doublings + 1);
                }
                attempt.fail(failure.reason());
            }
        }
        attempt.planned.pop_front().or_else(|| attempt.conclude(input)).unwrap_or_else(|| {
            self.finish(input);
            Action::IDLE
        })
    }

    fn finish(&mut self, input: Input<'_>) {
        let Some(Attempt { reason, stored, error, .. }) = self.attempt.take() else { return };
        let state = input.state;
        self.last_failure =
            error.map(|reason| FailedAttempt { at: state.time, index: state.index, reason });
        // The old chain may recover, so a failed attempt to replace it must not stay in the status.
        if reason == BackupReason::Schedule || stored.is_some() {
            self.reported_failure.clone_from(&self.last_failure);
        }
    }

    pub(crate) fn is_running(&self) -> bool {
        self.attempt.is_some()
    }

    pub(super) fn journal_floor(&self) -> u64 {
        self.attempt.as_ref().map_or(u64::MAX, |attempt| attempt.started_at_index)
    }

    /// Returns the failure to report, unless `newest` was taken after it.
    pub(super) fn failure(&self, newest: Option<VerifiedBackup>) -> Option<(Time, String)> {
        let failure = self.reported_failure.as_ref()?;
        let is_current = newest.is_none_or(|newest| newest.index <= failure.index);
        is_current.then(|| (failure.at, failure.reason.clone()))
    }

    /// Returns the time and the cause if the last attempt failed.
    pub(crate) fn last_failure(&self) -> Option<(Time, String)> {
        self.last_failure.as_ref().map(|failure| (failure.at, failure.reason.clone()))
    }
}

impl Attempt {
    /// Plans what follows a successful action.
    fn advance(&mut self, input: Input<'_>, output: &Output, stall_doublings: u32) {
        let lineage = input.state.lineage;
        self.advanced_at = input.now;
        match output {
            Output::Done => {}
            Output::Snapshot(snapshot) => {
                let sync_time = Duration::from_secs(snapshot.bytes / SYNC_BYTES_PER_SECOND);
                self.planned.push_back(Action::StoreBackup {
                    name: BackupName::new(lineage, snapshot.at, snapshot.index),
                    stall_timeout: (STALL_TIMEOUT + sync_time) * (1 << stall_doublings),
                });
                self.snapshot = Some(snapshot.clone());
            }
            Output::Backup(backup) => {
                self.stored = Some((BackupName::new(lineage, backup.at, backup.index), *backup));
                // Only a listing that has the new file shows which folder the file went to.
                if input.config.is_continuous
                    && self.snapshot.as_ref().is_some_and(|snapshot| snapshot.has_increment_secret)
                {
                    self.planned.push_back(Action::Inspect { records_found: false });
                }
            }
            Output::Inspected(inspection) => {
                self.old_chains.extend(inspection.confirmed_chain);
                self.plan_chain(input, inspection);
            }
            Output::Increment(head, _) => {
                self.planned.push_back(Action::Report(ChainReport::Stored(*head)));
            }
        }
    }

    /// Plans the start of a chain, once the full backup is stored.
    fn plan_chain(&mut self, input: Input<'_>, inspection: &Inspection) {
        let Input { config, state, .. } = input;
        let Some(((base, backup), snapshot)) = self.stored.zip(self.snapshot.as_ref()) else {
            return;
        };
        if !inspection.backups.iter().any(|listed| listed.index == base.index) {
            return self.fail(&format!("{base} has disappeared from {}", config.destination));
        }
        let chain = ChainRecord {
            cluster: state.cluster,
            base_index: base.index,
            base_bytes: backup.bytes,
            folder: ChainName { base, cluster: state.cluster }.to_string(),
            recipients: config.recipients,
            at: base.at,
            node_name: config.node_name.clone(),
            end: None,
        };
        let report = |report| Action::Report(ChainReport::Destination(report));
        let destination = config.destination.clone();
        if may_be_unmounted(config, inspection) {
            self.error = Some(emptied_folder(config));
            let unconfirmed = DestinationReport::UnconfirmedChain(Box::new(chain.clone()));
            self.planned.push_back(report(unconfirmed));
        } else {
            self.planned.extend(state.backup_before_use.then_some(Action::CheckSharing(base)));
            self.planned.push_back(Action::Report(ChainReport::Begun(Box::new(chain.clone()))));
            if inspection.is_emptied(&destination) {
                self.planned.push_back(report(DestinationReport::FilesLost { destination }));
            } else if inspection.recorded_destination.as_ref() != Some(&destination) {
                let destination = Some(destination);
                let seen = DestinationReport::HasBackups { node: config.node, destination };
                self.planned.push_back(report(seen));
            }
        }
        let head = ChainHead {
            base_index: base.index,
            index: base.index,
            hash: base_hash(base.index, &snapshot.digest),
            ..ChainHead::default()
        };
        self.planned.push_back(Action::StoreIncrement { chain, head, confirm: Some(Vec::new()) });
    }

    /// Waits until the new chain has caught up with the old one, and then has old backups deleted.
    /// Returns `None` when the attempt is over.
    fn conclude(&mut self, input: Input<'_>) -> Option<Action> {
        let (newest, _) = self.stored.filter(|_| !self.is_deleting)?;
        let head = input.state.chain.as_ref().map(|chain| chain.head);
        let is_behind = head.is_some_and(|head| head.index < input.state.stored_through());
        if is_behind && self.error.is_none() && input.config.is_continuous {
            if input.now - self.advanced_at < COMMIT_TIMEOUT {
                return Some(Action::Wait(RETRY_DELAY));
            }
            self.fail("the new chain has not caught up with the old one");
        }
        // An old chain stays while it has changes that the new backup lacks.
        let has_failed = self.error.is_some();
        let current = head.filter(|head| has_failed || head.index > newest.index);
        let old = self.old_chains.iter().copied().filter(|_| has_failed);
        let needed = current.map(|head| head.base_index).into_iter().chain(old).collect();
        self.is_deleting = true;
        input.config.is_folder.then_some(Action::DeleteExpired { newest, needed })
    }

    fn fail(&mut self, reason: &str) {
        self.planned.clear();
        self.error = Some(reason.to_owned());
    }
}
