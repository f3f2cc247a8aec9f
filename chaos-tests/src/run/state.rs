//! The state that the nemeses and monitors of one run share.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};

use indicatif::{ProgressBar, ProgressStyle};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::claims::Claims;
use super::cluster::Cluster;
use super::{RunOptions, lock};
use crate::checks::Violation;
use crate::checks::corruption::CorruptionRecord;
use crate::checks::digests::DigestLog;
use crate::checks::planned::PlannedChange;
use crate::checks::secrecy::Canaries;
use crate::history::Recorder;
use crate::proxy::Links;
use crate::report::{FaultRecord, LeaderChange};

pub(super) struct RunState {
    pub(super) cluster: Cluster,
    /// The binary under test. Before an upgrade, the nodes run another one.
    pub(super) binary: PathBuf,
    pub(super) recorder: Arc<Recorder>,
    pub(super) canaries: Canaries,
    pub(super) progress: ProgressBar,
    pub(super) claims: Claims,
    /// Faults wait for their resources in order, so that one that needs all nodes is not starved.
    pub(super) claim_queue: tokio::sync::Mutex<()>,
    /// Every active fault holds this lock: for writing if it runs alone, else for reading.
    pub(super) active_faults: tokio::sync::RwLock<()>,
    /// The links that each active network fault affects, keyed by the fault's seed.
    pub(super) network_faults: Mutex<BTreeMap<u64, Links>>,
    /// Requests that outlive the fault that sent them, and must still reach the history.
    pub(super) probes: TaskTracker,
    /// Cancelled when the remaining faults must be skipped.
    pub(super) stop: CancellationToken,
    pub(super) observations: Mutex<Observations>,
}

/// What the tool saw during a run, apart from the clients' history.
#[derive(Default)]
pub(super) struct Observations {
    pub(super) faults: Vec<FaultRecord>,
    pub(super) leaders: Vec<LeaderChange>,
    pub(super) planned_changes: Vec<PlannedChange>,
    pub(super) corruptions: Vec<CorruptionRecord>,
    pub(super) digests: DigestLog,
    /// The signatures that nodes without their signing token obtained from other members.
    pub(super) relayed_signatures: u64,
    pub(super) unexpected_exits: Vec<Violation>,
    pub(super) expectations: usize,
    pub(super) unmet_expectations: Vec<Violation>,
    /// Why the schedule was not completed.
    pub(super) stopped_early: Option<String>,
}

impl RunState {
    pub(super) fn new(
        options: &RunOptions,
        cluster: Cluster,
        canaries: Canaries,
        recorder: Arc<Recorder>,
        stop: CancellationToken,
    ) -> Arc<Self> {
        let style = ProgressStyle::with_template("{bar:24} {percent:>3}%  {wide_msg}");
        Arc::new(Self {
            binary: options.binary.clone(),
            progress: ProgressBar::new(1).with_style(style.expect("the template is valid")),
            claims: Claims::default(),
            claim_queue: tokio::sync::Mutex::default(),
            active_faults: tokio::sync::RwLock::default(),
            network_faults: Mutex::default(),
            probes: TaskTracker::new(),
            observations: Mutex::default(),
            cluster,
            canaries,
            recorder,
            stop,
        })
    }

    /// Removes and returns the observations, with the faults in the order of their start.
    pub(super) fn take_observations(&self) -> Observations {
        let mut observations = std::mem::take(&mut *self.observations());
        observations.faults.sort_by_key(|fault| fault.started);
        observations
    }

    pub(super) fn observations(&self) -> MutexGuard<'_, Observations> {
        lock(&self.observations)
    }

    /// The node that led at the last poll.
    pub(super) fn leader(&self) -> Option<usize> {
        self.observations().leaders.last()?.node
    }

    /// Skips the remaining faults. The checks still run.
    pub(super) fn stop_early(&self, reason: String) {
        self.print(&format!("stopping early: {reason}"));
        self.observations().stopped_early.get_or_insert(reason);
        self.stop.cancel();
    }

    /// Prints an event above the progress bar, with the time since the workload started.
    pub(super) fn print(&self, event: &str) {
        let seconds = self.recorder.now() / 1_000_000_000;
        self.progress.suspend(|| eprintln!("{:3}:{:02}  {event}", seconds / 60, seconds % 60));
    }
}
