//! Scheduled backups, written by one node at a time to its configured folder.
//!
//! The leader polls the members' backup status. When a backup is due, it instructs one member to
//! take it, preferably a follower. No scheduling state is replicated: the file names record which
//! backups exist, so a new leader sees the same history.
//!
//! A node has only public keys and cannot decrypt its backups. "Verified" therefore means that all
//! records were checked against the state digest before encryption, and that the file was synced
//! and read back unchanged. To prove that a backup can be restored, run `backup verify` with the
//! private key.

use std::cmp::Reverse;
use std::io;
use std::io::Write;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use crypto::backup::{Encrypting, Recipient};
use model_types::{NodeId, Time};
use pipeline::Error;
use raft_store::archive;
use raft_store::backup::RealFiles;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::folder::{Folder, Hashed};
use super::stream::{BUILD, Backups, not_exported};
use crate::handles::Handles;
use crate::lock::lock;
use crate::metrics::{BACKUP_FAILURES, BACKUP_INTERVAL, BACKUP_LAST_VERIFIED, BACKUP_SECONDS};
use crate::peer::client::Messenger;
use crate::protocol::{BackupStatus, Message, Reply, Verified};
use crate::status::condition::{Condition, Setting};
use crate::status::poller::FAN_OUT;

const LOOK: Duration = Duration::from_secs(2);
const CATCH_UP: Duration = Duration::from_secs(30);
/// A failed backup is retried after a tenth of the backup interval, capped at this delay.
const RETRY_MAX: Duration = Duration::from_mins(10);

type Fill<'a> = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + 'a>;

/// A node's configuration for scheduled backups.
#[derive(Clone, Debug)]
pub struct Schedule {
    pub interval: Duration,
    /// The destination folder. It is never created automatically, because a missing mount would
    /// send backups to the wrong disk.
    pub folder: PathBuf,
    /// The number of backups to retain.
    pub keep: usize,
    pub recipients: Vec<Recipient>,
    /// Whether to archive the audit log next to the backups.
    pub audit: bool,
}

/// The status of scheduled backups across the cluster.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct BackupView {
    pub last: Option<(NodeId, Verified)>,
    pub running: Option<NodeId>,
    /// The most recent failure, unless a backup has succeeded since.
    pub failed: Option<(NodeId, String)>,
}

/// Schedules and writes this node's backups. Clones share state.
#[derive(Clone, Debug)]
pub(crate) struct ScheduledBackups(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    handles: Handles,
    messenger: Messenger,
    condition: Condition,
    backups: Backups,
    schedule: OnceLock<Schedule>,
    status: Mutex<BackupStatus>,
}

impl ScheduledBackups {
    pub(crate) fn new(
        handles: Handles,
        messenger: Messenger,
        condition: Condition,
        backups: Backups,
    ) -> Self {
        let (schedule, status) = (OnceLock::new(), Mutex::default());
        Self(Arc::new(Inner { handles, messenger, condition, backups, schedule, status }))
    }

    /// Sets the backup schedule. Call this once, before the background tasks start.
    pub(crate) fn configure(&self, schedule: Schedule) {
        let lineage = self.0.handles.local.lineage();
        let folder = Folder { files: &RealFiles, path: &schedule.folder, lineage };
        let made = folder.made().unwrap_or_default();
        let last = made.into_iter().map(|(verified, _)| verified).max();
        {
            let mut status = lock(&self.0.status);
            status.interval_ms = u64::try_from(schedule.interval.as_millis()).ok();
            status.last = last;
        }
        publish(last);
        BACKUP_INTERVAL.set(schedule.interval.as_secs_f64());
        let _ = self.0.schedule.set(schedule);
    }

    /// Background task that triggers due backups while this node is the leader.
    pub(crate) async fn keep(self) {
        loop {
            tokio::time::sleep(LOOK).await;
            if self.0.handles.local.is_leader() && !self.0.condition.is_draining() {
                self.have_made().await;
            }
        }
    }

    /// Polls the backup folder, so that a missing folder raises a warning before the next backup is
    /// due.
    pub(crate) async fn watch_folder(self) {
        let Some(folder) = self.0.schedule.get().map(|schedule| schedule.folder.clone()) else {
            return;
        };
        loop {
            // Read asynchronously, so that a hung network share does not block other tasks.
            let looked = tokio::fs::read_dir(&folder).await;
            let found = looked.map(drop).map_err(|error| format!("{}: {error}", folder.display()));
            self.0.condition.warnings().tell(Setting::BackupFolder, found);
            tokio::time::sleep(LOOK).await;
        }
    }

    pub(crate) fn status(&self) -> BackupStatus {
        lock(&self.0.status).clone()
    }

    /// Returns the cluster-wide backup status, or `None` if no node has a backup schedule.
    pub(crate) async fn view(&self) -> Option<BackupView> {
        let told = self.statuses().await;
        told.iter().any(|(_, status)| status.interval_ms.is_some()).then(|| view(&told))
    }

    async fn statuses(&self) -> Vec<(NodeId, BackupStatus)> {
        let mut told = vec![(self.0.handles.local.node_id(), self.status())];
        for (node, reply) in self.0.messenger.ask_others(|| Message::BackupStatus, FAN_OUT).await {
            if let Ok(Reply::BackupStatus(status)) = reply {
                told.push((node, status));
            }
        }
        told
    }

    async fn have_made(&self) {
        let (told, me) = (self.statuses().await, self.0.handles.local.node_id());
        let Some(node) = next(self.0.handles.local.now(), me, &told) else { return };
        let begun = if node == me {
            self.begin()
        } else {
            self.0.messenger.ask(node, Message::MakeBackup, FAN_OUT).await.map(drop)
        };
        if let Err(error) = begun {
            tracing::warn!(%node, %error, "failed to start a scheduled backup");
        }
    }

    /// Starts a backup at the leader's request, without waiting for it to finish.
    pub(crate) fn begin(&self) -> Result<(), Error> {
        let schedule = self.0.schedule.get();
        let schedule = schedule
            .ok_or_else(|| Error::WrongState("this node has no backup schedule".into()))?
            .clone();
        if std::mem::replace(&mut lock(&self.0.status).running, true) {
            return Err(Error::WrongState("a backup is already running".into()));
        }
        let backups = self.clone();
        tokio::spawn(async move {
            let made = backups.make(schedule).await;
            let mut status = lock(&backups.0.status);
            status.running = false;
            match made {
                Ok(made) => {
                    tracing::info!(
                        index = made.index,
                        bytes = made.bytes,
                        "a scheduled backup finished"
                    );
                    status.last = Some(made);
                    status.failed = None;
                    publish(status.last);
                }
                Err(error) => {
                    tracing::error!(%error, "a scheduled backup failed");
                    BACKUP_FAILURES.inc();
                    status.failed = Some((backups.0.handles.local.now(), error.to_string()));
                }
            }
        });
        Ok(())
    }

    async fn make(&self, schedule: Schedule) -> Result<Verified, Error> {
        let _running = self.0.backups.begin()?;
        let began = Instant::now();
        self.0.messenger.follow(began + CATCH_UP).await?;
        let export = self.0.handles.replica.export(began + BUILD).await;
        let export = export.map_err(|error| not_exported(&error))?;
        let (handles, condition) = (self.0.handles.clone(), self.0.condition.clone());
        let path = schedule.folder.clone();
        let log =
            handles.local.read(|view| model::view::audit_log(view))?.filter(|_| schedule.audit);
        let written = tokio::task::spawn_blocking(move || {
            let (lineage, node, index) =
                (handles.local.lineage(), handles.local.node_id(), export.index());
            let folder = Folder { files: &RealFiles, path: &schedule.folder, lineage };
            let encrypted = |target: &mut Hashed, fill: Fill<'_>| {
                let target = Stopping { target, stop: || condition.is_draining() };
                let mut encrypting = Encrypting::start(&schedule.recipients, target)?;
                fill(&mut encrypting)?;
                encrypting.finish()?.flush()
            };
            let added = panics::contain(|| {
                // Archive the audit log first, so that its records are on disk when the backup
                // appears. An archiving failure does not prevent the backup.
                if let Some(log) = log {
                    let files = handles.replica.audit();
                    let archived = folder.archive(
                        &files,
                        (log.cluster, node),
                        export.bytes(),
                        |leaves, target| {
                            encrypted(
                                target,
                                Box::new(|mut to| archive::write(&files, leaves, &mut to)),
                            )
                        },
                    );
                    condition.warnings().tell(Setting::BackupAudit, archived);
                }
                folder.add(handles.local.seams(), index, node, schedule.keep, |target| {
                    encrypted(target, Box::new(|mut to| export.copy_to(&mut to).map(drop)))
                })
            });
            added.unwrap_or_else(|panicked| Err(io::Error::other(panicked)))
        });
        let made = written.await.map_err(|error| Error::Internal(error.to_string()))?;
        BACKUP_SECONDS.record(began.elapsed());
        made.map_err(|error| Error::Internal(format!("{}: {error}", path.display())))
    }
}

fn publish(last: Option<Verified>) {
    #[expect(clippy::cast_precision_loss, reason = "gauges are floats")]
    let seconds = last.map_or(0.0, |last| last.at.0 as f64 / 1000.0);
    BACKUP_LAST_VERIFIED.set(seconds);
}

fn view(told: &[(NodeId, BackupStatus)]) -> BackupView {
    let last = told.iter().filter_map(|(node, status)| Some((*node, status.last?)));
    let last = last.max_by_key(|(_, last)| *last);
    let failed = told.iter().filter_map(|(node, status)| {
        let (at, why) = status.failed.as_ref()?;
        (last.is_none_or(|(_, last)| last.at < *at)).then_some((*at, *node, why))
    });
    BackupView {
        last,
        running: told.iter().find(|(_, status)| status.running).map(|(node, _)| *node),
        failed: failed.max().map(|(_, node, why)| (node, why.clone())),
    }
}

/// Selects the node that should take a backup now, or `None` if no backup is due.
fn next(now: Time, leader: NodeId, told: &[(NodeId, BackupStatus)]) -> Option<NodeId> {
    if told.iter().any(|(_, status)| status.running) {
        return None;
    }
    let last = told.iter().filter_map(|(_, status)| status.last).max();
    let failed = told.iter().filter_map(|(_, status)| Some(status.failed.as_ref()?.0)).max();
    let due = |(node, status): &(NodeId, BackupStatus)| {
        let interval = status.interval_ms?;
        let retry = (interval / 10).min(u64::try_from(RETRY_MAX.as_millis()).ok()?);
        let waits = |since: Option<Time>, ms: u64| since.is_some_and(|at| now.0 < at.0 + ms);
        if waits(last.map(|last| last.at), interval) || waits(failed, retry) {
            return None;
        }
        // Prefer a node whose last attempt did not fail, then a follower, then the node with the
        // newest backup, so that backups collect in one folder.
        let first = (status.failed.is_some(), *node == leader, Reverse(status.last), *node);
        Some((first, *node))
    };
    told.iter().filter_map(due).min().map(|(_, node)| node)
}

/// A writer that fails once the node starts shutting down.
struct Stopping<W, S> {
    target: W,
    stop: S,
}

impl<W: Write, S: Fn() -> bool> Write for Stopping<W, S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if (self.stop)() {
            return Err(io::Error::other("this node is shutting down"));
        }
        self.target.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.target.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;

    fn configured(last: Option<u64>) -> BackupStatus {
        let last = last.map(|at| Verified { at: Time(at), index: 1, bytes: 1 });
        BackupStatus { interval_ms: Some(HOUR), last, ..BackupStatus::default() }
    }

    fn told(statuses: [BackupStatus; 3]) -> Vec<(NodeId, BackupStatus)> {
        (1..).map(NodeId).zip(statuses).collect()
    }

    #[test]
    fn one_node_at_a_time_makes_what_is_due() {
        let at = |hours: u64| Time(hours * HOUR);
        let leader = NodeId(1);
        let none = BackupStatus::default;
        let nowhere = told([none(), none(), none()]);
        assert_eq!(next(at(9), leader, &nowhere), None, "nobody is configured to");
        let first = told([configured(None), configured(None), configured(None)]);
        assert_eq!(next(at(9), leader, &first), Some(NodeId(2)), "a follower");
        let alone = told([configured(None), none(), none()]);
        assert_eq!(next(at(9), leader, &alone), Some(NodeId(1)), "the leader if need be");
        let again = told([configured(None), configured(None), configured(Some(8 * HOUR))]);
        assert_eq!(next(at(9), leader, &again), Some(NodeId(3)), "where the last one is");
        assert_eq!(next(Time(9 * HOUR - 1), leader, &again), None, "not yet");

        let mut busy = again.clone();
        busy[1].1.running = true;
        assert_eq!(next(at(9), leader, &busy), None, "one is being made");
        let mut failed = again.clone();
        failed[2].1.failed = Some((at(9), "full".into()));
        assert_eq!(next(at(9), leader, &failed), None, "a moment after a failure");
        let later = Time(9 * HOUR + HOUR / 10);
        assert_eq!(next(later, leader, &failed), Some(NodeId(2)), "then another one");
        assert_eq!(view(&failed).failed.map(|(node, _)| node), Some(NodeId(3)));
        assert_eq!(view(&failed).last.map(|(node, _)| node), Some(NodeId(3)));
    }
}
