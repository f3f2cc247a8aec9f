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

use crypto::backup::{EncryptingWriter, Recipient};
use model::BackupRecord;
use model_types::{NodeId, Time};
use pipeline::Error;
use raft_store::archive;
use raft_store::backup::RealFiles;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::folder::{BackupFolder, ChecksumWriter};
use super::recorder;
use super::stream::{BackupService, SNAPSHOT_TIMEOUT, export_error};
use crate::handles::Handles;
use crate::lock::lock;
use crate::metrics::{
    BACKUP_FAILURES, BACKUP_INTERVAL, BACKUP_LAST_VERIFIED, BACKUP_NEWEST, BACKUP_SECONDS,
};
use crate::peer::client::PeerClient;
use crate::protocol::{BackupStatus, MemberRequest, MemberResponse, VerifiedBackup};
use crate::status::condition::{NodeCondition, WarningKind};
use crate::status::poller::BROADCAST_TIMEOUT;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);
/// A failed backup is retried after a tenth of the backup interval, capped at this delay.
const MAX_RETRY_DELAY: Duration = Duration::from_mins(10);

type Fill<'a> = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + 'a>;

/// A node's configuration for scheduled backups.
#[derive(Clone, Debug)]
pub struct BackupSchedule {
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
    pub last: Option<(NodeId, VerifiedBackup)>,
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
    peer_client: PeerClient,
    condition: NodeCondition,
    backups: BackupService,
    schedule: OnceLock<BackupSchedule>,
    status: Mutex<BackupStatus>,
}

impl ScheduledBackups {
    pub(crate) fn new(
        handles: Handles,
        peer_client: PeerClient,
        condition: NodeCondition,
        backups: BackupService,
    ) -> Self {
        let schedule = OnceLock::new();
        let status = Mutex::default();
        Self(Arc::new(Inner { handles, peer_client, condition, backups, schedule, status }))
    }

    /// Sets the backup schedule. Call this once, before the background tasks start.
    pub(crate) fn configure(&self, schedule: BackupSchedule) {
        let lineage = self.0.handles.local.lineage();
        let folder = BackupFolder { files: &RealFiles, path: &schedule.folder, lineage };
        let backups = folder.list_backups().unwrap_or_default();
        let recorder = &self.0.backups.recorder;
        for backup in backups.iter().flat_map(|(file, _)| recorder.describe_file(file)) {
            recorder.enqueue(backup);
        }
        let last = backups.into_iter().map(|(verified, _)| verified).max();
        {
            let mut status = lock(&self.0.status);
            status.interval_ms = u64::try_from(schedule.interval.as_millis()).ok();
            status.last = last;
        }
        publish_metric(last);
        BACKUP_INTERVAL.set(schedule.interval.as_secs_f64());
        let _ = self.0.schedule.set(schedule);
    }

    /// Background task that triggers due backups while this node is the leader.
    pub(crate) async fn run(self) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if self.0.handles.local.is_leader() && !self.0.condition.is_draining() {
                self.trigger_if_due().await;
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
            let listing = tokio::fs::read_dir(&folder).await;
            let result =
                listing.map(drop).map_err(|error| format!("{}: {error}", folder.display()));
            self.0.condition.warnings().report(WarningKind::BackupFolder, result);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Publishes the time of the cluster's newest backup, because a site's monitoring may not see the
    /// node that makes the backups.
    pub(crate) async fn publish_newest(self) {
        let mut newest = Time(0);
        while self.0.schedule.get().is_some() {
            let last = view(&self.statuses().await).last;
            newest = last.map_or(newest, |(_, last)| newest.max(last.at));
            BACKUP_NEWEST.set(newest.0 / 1000);
            tokio::time::sleep(Duration::from_mins(1)).await;
        }
    }

    pub(crate) fn status(&self) -> BackupStatus {
        lock(&self.0.status).clone()
    }

    /// Returns the cluster-wide backup status, or `None` if no node has a backup schedule.
    pub(crate) async fn view(&self) -> Option<BackupView> {
        let statuses = self.statuses().await;
        statuses.iter().any(|(_, status)| status.interval_ms.is_some()).then(|| view(&statuses))
    }

    async fn statuses(&self) -> Vec<(NodeId, BackupStatus)> {
        let mut statuses = vec![(self.0.handles.local.node_id(), self.status())];
        for (node, reply) in
            self.0.peer_client.broadcast(|| MemberRequest::BackupStatus, BROADCAST_TIMEOUT).await
        {
            if let Ok(MemberResponse::BackupStatus(status)) = reply {
                statuses.push((node, status));
            }
        }
        statuses
    }

    async fn trigger_if_due(&self) {
        let statuses = self.statuses().await;
        let me = self.0.handles.local.node_id();
        let Some(node) = select_backup_node(self.0.handles.local.now(), me, &statuses) else {
            return;
        };
        let started = if node == me {
            self.begin()
        } else {
            self.0
                .peer_client
                .request(node, MemberRequest::MakeBackup, BROADCAST_TIMEOUT)
                .await
                .map(drop)
        };
        if let Err(error) = started {
            let name = self.0.handles.local.node_label(node).name;
            tracing::warn!(%node, name, %error, "failed to start a scheduled backup");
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
            let backup = backups.write_backup(schedule).await;
            let mut status = lock(&backups.0.status);
            status.running = false;
            match backup {
                Ok(backup) => {
                    tracing::info!(
                        index = backup.index,
                        bytes = backup.bytes,
                        "a scheduled backup finished"
                    );
                    status.last = Some(backup);
                    status.failed = None;
                    publish_metric(status.last);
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

    async fn write_backup(&self, schedule: BackupSchedule) -> Result<VerifiedBackup, Error> {
        let _running = self.0.backups.begin()?;
        let started_at = Instant::now();
        self.0.peer_client.catch_up(started_at + CATCH_UP_TIMEOUT).await?;
        let export = self.0.handles.replica.export(started_at + SNAPSHOT_TIMEOUT).await;
        let export = export.map_err(|error| export_error(&error))?;
        let handles = self.0.handles.clone();
        let condition = self.0.condition.clone();
        let path = schedule.folder.clone();
        let contents = recorder::contents(&export).await;
        let log =
            handles.local.read(|view| model::view::audit_log(view))?.filter(|_| schedule.audit);
        let written = tokio::task::spawn_blocking(move || {
            let lineage = handles.local.lineage();
            let node = handles.local.node_id();
            let index = export.index();
            let folder = BackupFolder { files: &RealFiles, path: &schedule.folder, lineage };
            let encrypted = |target: &mut ChecksumWriter, fill: Fill<'_>| {
                let target = CancellableWriter { target, stop: || condition.is_draining() };
                let mut encrypting = EncryptingWriter::start(&schedule.recipients, target)?;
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
                    condition.warnings().report(WarningKind::BackupAudit, archived);
                }
                folder.add(handles.local.environment(), index, node, schedule.keep, |target| {
                    encrypted(target, Box::new(|mut to| export.copy_to(&mut to).map(drop)))
                })
            });
            added.unwrap_or_else(|panicked| Err(io::Error::other(panicked)))
        });
        let backup = written.await.map_err(|error| Error::Internal(error.to_string()))?;
        BACKUP_SECONDS.record(started_at.elapsed());
        let backup =
            backup.map_err(|error| Error::Internal(format!("{}: {error}", path.display())))?;
        let recorder = &self.0.backups.recorder;
        match recorder.describe_file(&backup) {
            Ok(record) => recorder.record(BackupRecord { contents, ..record }).await,
            Err(error) => tracing::warn!(%error, "cannot record a scheduled backup"),
        }
        Ok(backup)
    }
}

fn publish_metric(last: Option<VerifiedBackup>) {
    #[expect(clippy::cast_precision_loss, reason = "gauges are floats")]
    let seconds = last.map_or(0.0, |last| last.at.0 as f64 / 1000.0);
    BACKUP_LAST_VERIFIED.set(seconds);
}

fn view(statuses: &[(NodeId, BackupStatus)]) -> BackupView {
    let last = statuses.iter().filter_map(|(node, status)| Some((*node, status.last?)));
    let last = last.max_by_key(|(_, last)| *last);
    let failed = statuses.iter().filter_map(|(node, status)| {
        let (at, reason) = status.failed.as_ref()?;
        (last.is_none_or(|(_, last)| last.at < *at)).then_some((*at, *node, reason))
    });
    BackupView {
        last,
        running: statuses.iter().find(|(_, status)| status.running).map(|(node, _)| *node),
        failed: failed.max().map(|(_, node, reason)| (node, reason.clone())),
    }
}

/// Selects the node that should take a backup now, or `None` if no backup is due.
fn select_backup_node(
    now: Time,
    leader: NodeId,
    statuses: &[(NodeId, BackupStatus)],
) -> Option<NodeId> {
    if statuses.iter().any(|(_, status)| status.running) {
        return None;
    }
    let last = statuses.iter().filter_map(|(_, status)| status.last).max();
    let failed = statuses.iter().filter_map(|(_, status)| Some(status.failed.as_ref()?.0)).max();
    let due = |(node, status): &(NodeId, BackupStatus)| {
        let interval = status.interval_ms?;
        let retry = (interval / 10).min(u64::try_from(MAX_RETRY_DELAY.as_millis()).ok()?);
        let is_within = |since: Option<Time>, ms: u64| since.is_some_and(|at| now.0 < at.0 + ms);
        if is_within(last.map(|last| last.at), interval) || is_within(failed, retry) {
            return None;
        }
        // Prefer a node whose last attempt did not fail, then a follower, then the node with the
        // newest backup, so that backups collect in one folder.
        let first = (status.failed.is_some(), *node == leader, Reverse(status.last), *node);
        Some((first, *node))
    };
    statuses.iter().filter_map(due).min().map(|(_, node)| node)
}

/// A writer that fails once the node starts shutting down.
struct CancellableWriter<W, S> {
    target: W,
    stop: S,
}

impl<W: Write, S: Fn() -> bool> Write for CancellableWriter<W, S> {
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
        let last = last.map(|at| VerifiedBackup { at: Time(at), index: 1, bytes: 1 });
        BackupStatus { interval_ms: Some(HOUR), last, ..BackupStatus::default() }
    }

    fn by_node(statuses: [BackupStatus; 3]) -> Vec<(NodeId, BackupStatus)> {
        (1..).map(NodeId).zip(statuses).collect()
    }

    #[test]
    fn due_backup_is_assigned_to_one_node() {
        let at = |hours: u64| Time(hours * HOUR);
        let leader = NodeId(1);
        let none = BackupStatus::default;
        let nowhere = by_node([none(), none(), none()]);
        assert_eq!(select_backup_node(at(9), leader, &nowhere), None, "no node has a schedule");
        let first = by_node([configured(None), configured(None), configured(None)]);
        assert_eq!(
            select_backup_node(at(9), leader, &first),
            Some(NodeId(2)),
            "a follower is preferred"
        );
        let alone = by_node([configured(None), none(), none()]);
        assert_eq!(
            select_backup_node(at(9), leader, &alone),
            Some(NodeId(1)),
            "the leader is the fallback"
        );
        let again = by_node([configured(None), configured(None), configured(Some(8 * HOUR))]);
        assert_eq!(
            select_backup_node(at(9), leader, &again),
            Some(NodeId(3)),
            "the node with the newest backup is preferred"
        );
        assert_eq!(
            select_backup_node(Time(9 * HOUR - 1), leader, &again),
            None,
            "no backup is due yet"
        );

        let mut busy = again.clone();
        busy[1].1.running = true;
        assert_eq!(select_backup_node(at(9), leader, &busy), None, "a backup is already running");
        let mut failed = again.clone();
        failed[2].1.failed = Some((at(9), "full".into()));
        assert_eq!(
            select_backup_node(at(9), leader, &failed),
            None,
            "the retry delay has not passed"
        );
        let later = Time(9 * HOUR + HOUR / 10);
        assert_eq!(
            select_backup_node(later, leader, &failed),
            Some(NodeId(2)),
            "another node must retry"
        );
        assert_eq!(view(&failed).failed.map(|(node, _)| node), Some(NodeId(3)));
        assert_eq!(view(&failed).last.map(|(node, _)| node), Some(NodeId(3)));
    }
}
