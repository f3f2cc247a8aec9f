//! The decisions of scheduled and continuous backup, as step functions without I/O or a clock.
//!
//! The leader runs a [`Schedule`], which says when a full backup is due and who takes it. Each node
//! with a destination runs a [`Member`], which has three tasks. A task takes the result of its last
//! [`Action`] and returns the next one. A node performs the actions for real, and the simulation in
//! the tests performs them on a model with faults.
//!
//! No step reads a node's wall clock. Times are either monotonic or come from the replicated clock.

mod action;
mod full;
mod monitor;
mod schedule;
#[cfg(test)]
mod simulation;
mod state;
mod timing;
mod writer;

use std::time::Duration;

use backup_store::messages::{BackupStatus, ChainStatus, DestinationState, VerifiedBackup};
use model_types::NodeId;
use tokio::time::Instant;

pub(crate) use self::action::{Action, Event, Failure, Inspection, Output, Snapshot};
pub use self::full::BackupReason;
use self::full::FullBackup;
use self::monitor::Monitor;
pub(crate) use self::schedule::{Decision, MemberStatus, Poll, Schedule};
pub(crate) use self::state::BackupState;
use self::writer::Writer;
pub(crate) use self::writer::last_increment;

/// What the steps need from a node's configuration.
#[derive(Clone, Debug)]
pub(crate) struct MemberConfig {
    pub(crate) node: NodeId,
    pub(crate) node_name: String,
    pub(crate) interval: Duration,
    pub(crate) is_continuous: bool,
    pub(crate) is_folder: bool,
    /// The folder's path, or the bucket's URL.
    pub(crate) destination: String,
    /// See [`model::ChainRecord::recipients`].
    pub(crate) recipients: [u8; 32],
}

/// What a node knows at the time of a step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Input<'a> {
    pub(crate) now: Instant,
    pub(crate) config: &'a MemberConfig,
    pub(crate) state: &'a BackupState,
    pub(crate) leader: Option<NodeId>,
    /// False while the node replays its log, and if its state has diverged.
    pub(crate) may_write: bool,
    /// The node has all changes after this log index in memory.
    pub(crate) journal_start: Option<u64>,
}

/// A member's tasks. They run concurrently, so that one that hangs does not stop the others.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Task {
    Monitor,
    FullBackup,
    Writer,
}

/// The state of one node's backup tasks.
#[derive(Debug, Default)]
pub(crate) struct Member {
    pub(crate) monitor: Monitor,
    pub(crate) full: FullBackup,
    pub(crate) writer: Writer,
}

impl Member {
    /// Returns a task's next action. `event` is the result of its last one, unless that was a wait.
    pub(crate) fn step(&mut self, task: Task, input: Input<'_>, event: Option<&Event>) -> Action {
        if let Some(event) = event {
            self.monitor.observe(input, event);
        }
        // With increments, their writer checks the full backup, and the leader starts a new chain.
        if self.monitor.take_replacement() && !input.config.is_continuous {
            self.full.begin(input, BackupReason::Schedule);
        }
        match task {
            Task::Monitor => self.monitor.step(input, event),
            Task::FullBackup => self.full.step(input, event),
            Task::Writer => self.writer.step(input, event, self.monitor.is_failing()),
        }
    }

    /// Returns the log index up to which the changes in memory are no longer needed.
    pub(crate) fn journal_floor(&mut self, input: Input<'_>) -> u64 {
        self.writer.journal_floor(input).min(self.full.journal_floor())
    }

    /// `recorded` is the newest backup in the replicated state. It is reported until the destination
    /// has been listed, so that a restart does not make a backup due.
    pub(crate) fn status(
        &self,
        input: Input<'_>,
        recorded: Option<VerifiedBackup>,
    ) -> BackupStatus {
        BackupStatus {
            interval_ms: u64::try_from(input.config.interval.as_millis()).ok(),
            running: self.full.is_running(),
            last: self.monitor.newest_backup(input.state).unwrap_or(recorded),
            failed: self.full.failure(recorded),
        }
    }

    pub(crate) fn chain_status(&self, input: Input<'_>) -> ChainStatus {
        let mut failure = self.writer.failure(input);
        // A writer that needs a new chain gets none while its destination fails.
        if let Some((failure, cause)) = failure.as_mut().zip(self.monitor.problem(input.config)) {
            failure.reason = cause;
        }
        ChainStatus {
            is_continuous: input.config.is_continuous,
            destination: Some(input.config.destination.clone()),
            is_bucket: !input.config.is_folder,
            failure,
            start_failure: self.full.last_failure(),
            ..ChainStatus::default()
        }
    }

    /// Asks the tasks to check the destination, unless they have just done so.
    pub(crate) fn request_check(&mut self, config: &MemberConfig) {
        self.monitor.request_check();
        if config.is_continuous {
            self.writer.request_check();
        }
    }

    pub(crate) fn is_checking(&self) -> bool {
        self.monitor.is_checking() || self.writer.is_checking()
    }

    pub(crate) fn destination_state(&self, config: &MemberConfig) -> DestinationState {
        self.monitor.state(config)
    }
}
