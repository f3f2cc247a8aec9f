//! Archives the audit log next to the backups, which contain only its tree head.
//!
//! The nodes exchange no messages for this. The writer of the increments, or else the leader, stores
//! new records first. Every other node looks at its own destination a little later, and stores the
//! records itself if they are missing there. That covers a node that is broken, too old, or has a
//! folder of its own.

mod name;
mod pace;
mod plan;

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crypto::backup::EncryptingWriter;
use model::{AuditLog, Records, view};
use pipeline::Error;
use raft_store::{DiskSpace, FreeSpace, archive};
use tokio::time::{Instant, sleep};

pub use self::name::AuditArchive;
use self::name::Kind;
use self::pace::{Observation, Outcome, Pace, Round};
use self::plan::Plan;
pub use self::plan::subtract;
use crate::config::BackupSchedule;
use crate::lock;
use crate::stream::BackupService;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// After this time a round starts no further file, so that a backlog does not delay new records.
const ROUND_DURATION: Duration = Duration::from_secs(20);
/// The same limit for the round of a node that is stopping.
const FLUSH_DURATION: Duration = Duration::from_secs(1);
/// How often the archive is listed while pruning waits for it. `audit prune` waits for a few seconds,
/// in which one check must find what is missing, and a later one that it has been written.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const FAILING_CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// Pruning stops waiting for a failing destination after this long. A failed round is repeated sooner.
const FAILURE_DURATION_MAX: Duration = Duration::from_secs(40);
const SERIES_DURATION: Duration = Duration::from_hours(7 * 24);
/// Disk space that audit archives must leave free, on top of room for two backups, because key
/// backups take priority. Capped at a quarter of the disk.
const MIN_FREE_BYTES: u64 = 2 << 30;

/// Keeps the audit archive in this node's destination up to date.
#[derive(Debug)]
pub(crate) struct AuditArchiver {
    service: BackupService,
    schedule: Arc<BackupSchedule>,
    recipients_hash: [u8; 32],
    started_at: Instant,
    /// Random, so that no two processes choose the same name for a part.
    first_series: u64,
    pace: Mutex<Pace>,
    /// The files in the archive, while this node is the one that writes them.
    files: Mutex<Option<BTreeSet<AuditArchive>>>,
    is_current: AtomicBool,
    /// Whether the last round failed.
    has_failed: AtomicBool,
}

/// The audit log at the start of a round.
#[derive(Debug)]
struct LogState {
    log: AuditLog,
    segment_leaves: u64,
    seen: Observation,
}

impl AuditArchiver {
    pub(crate) fn new(service: BackupService, schedule: Arc<BackupSchedule>) -> Self {
        let local = &service.handles.local;
        service.handles.replica.archive_progress().set_archiving(schedule.audit);
        let random = local.environment().random_id().unwrap_or_default();
        Self {
            first_series: u64::from_be_bytes(std::array::from_fn(|at| random[at]))
                ^ local.node_id().0,
            recipients_hash: schedule.recipients_hash(),
            service,
            schedule,
            started_at: Instant::now(),
            pace: Mutex::default(),
            files: Mutex::default(),
            is_current: AtomicBool::new(false),
            has_failed: AtomicBool::new(false),
        }
    }

    /// Whether this node found the newest records in its destination when it last looked.
    pub(crate) fn is_current(&self) -> bool {
        self.is_current.load(Ordering::Relaxed)
    }

    /// Runs until it is dropped. Returns at once if the archive is turned off.
    pub(crate) async fn run(&self) {
        if !self.schedule.audit {
            return;
        }
        tokio::join!(Box::pin(self.archive()), Box::pin(self.report_progress()));
    }

    /// Tells this node's pruning which records are archived, and whether to wait for the others.
    async fn report_progress(&self) {
        let progress = self.service.handles.replica.archive_progress();
        let mut worked_at = Instant::now();
        let mut could_list = true;
        loop {
            // A failure counts only while pruning waits, because it may have ended since the last round.
            let mut is_working = true;
            let mut delay = POLL_INTERVAL;
            if progress.is_awaited() {
                let first = self.first_unarchived().await;
                let has_returned = first.is_some() && !could_list;
                could_list = first.is_some();
                is_working =
                    has_returned || (could_list && !self.has_failed.load(Ordering::Relaxed));
                if let Some(first) = first {
                    progress.set_archived(first);
                    lock(&self.pace).report_missing(first);
                }
                delay = if is_working { CHECK_INTERVAL } else { FAILING_CHECK_INTERVAL };
            }
            if is_working {
                worked_at = Instant::now();
            }
            progress.set_archiving(worked_at.elapsed() < FAILURE_DURATION_MAX);
            sleep(delay).await;
        }
    }

    /// Returns the oldest record that this node has and its destination lacks.
    async fn first_unarchived(&self) -> Option<u64> {
        let state = self.observe()?;
        let files = self.list(&state, None).await.ok()?;
        let (holes, leaves) = self.own_leaves(state.seen.size).await.ok()?;
        let recipients = self.recipients_tag();
        let plan = Plan { files: &files, recipients, series: 0, relies_on_any_series: true };
        let missing = plan.missing(leaves, &holes, state.segment_leaves);
        Some(missing.iter().map(|file| file.first).fold(state.seen.size, u64::min))
    }

    /// Returns the gaps in this node's audit log, and the range of retained records below `end`.
    async fn own_leaves(&self, end: u64) -> Result<(Vec<Range<u64>>, Range<u64>), Error> {
        let log = self.service.handles.replica.audit();
        let read_holes = move |_: &BackupSchedule| {
            let leaves = log.retained_range().start..end;
            Ok((log.holes(leaves.clone()), leaves))
        };
        self.schedule.run_with_timeout(read_holes).await
    }

    fn recipients_tag(&self) -> u32 {
        u32::from_be_bytes(std::array::from_fn(|at| self.recipients_hash[at]))
    }

    async fn archive(&self) {
        loop {
            sleep(POLL_INTERVAL).await;
            let Some(state) = self.observe() else {
                self.is_current.store(false, Ordering::Relaxed);
                self.service.handles.cluster.report_audit_archive(Ok(()));
                continue;
            };
            let Some(round) = lock(&self.pace).step(self.started_at.elapsed(), state.seen) else {
                continue;
            };
            let result = self.run_round(&state, round, false).await;
            let outcome = *result.as_ref().unwrap_or(&Outcome::Failed);
            lock(&self.pace).finish(self.started_at.elapsed(), outcome);
            self.is_current.store(result.is_ok(), Ordering::Relaxed);
            self.has_failed.store(result.is_err(), Ordering::Relaxed);
            let result = result.map(drop).map_err(|error| io::Error::other(error.to_string()));
            self.service.handles.cluster.report_audit_archive(result);
        }
    }

    /// Stores the last records before the node stops. Call this after dropping [`Self::run`].
    pub(crate) async fn flush(&self) {
        let Some(state) = self.observe().filter(|_| self.schedule.audit) else { return };
        let Observation { size, series, .. } = state.seen;
        let round = Round { due: size, end: size, is_preferred: false, checks_all: false, series };
        if size > lock(&self.pace).archived()
            && let Err(error) = self.run_round(&state, round, true).await
        {
            tracing::warn!(%error, "stopping before the last audit records are in the archive");
        }
    }

    /// Returns `None` while this node must not archive.
    fn observe(&self) -> Option<LogState> {
        let handles = &self.service.handles;
        if !handles.replica.is_recovered() || handles.replica.is_diverged() {
            return None;
        }
        handles.local.read(|view| self.read_state(view)).ok().flatten()
    }

    fn read_state(&self, records: &dyn Records) -> Result<Option<LogState>, Error> {
        let local = &self.service.handles.local;
        let Some((log, head)) = view::audit_log(records)?.zip(view::audit_head(records)?) else {
            return Ok(None);
        };
        let progress = view::backup_progress(records)?.filter(|_| self.schedule.continuous);
        let chain_head = progress.and_then(|progress| progress.head);
        // A restore reads the archive with the key of the newest chain. A node with other
        // recipients would only copy the whole log for a key that is being replaced.
        if let Some(chain_head) = chain_head
            && view::backup_chain(records, log.cluster, chain_head.base_index)?
                .is_some_and(|chain| chain.recipients != self.recipients_hash)
        {
            return Ok(None);
        }
        let preferred = chain_head.map(|chain_head| chain_head.writer).or(local.leader());
        let members = view::present_members(records)?;
        let earlier = members.iter().filter(|member| member.node < local.node_id()).count();
        let is_preferred = preferred == Some(local.node_id());
        let weeks = self.started_at.elapsed().as_secs() / SERIES_DURATION.as_secs();
        let seen = Observation {
            size: head.tree.size(),
            signed: log.checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.size),
            wanted: self.service.handles.replica.archive_progress().wanted(),
            rank: if is_preferred { 0 } else { u32::try_from(earlier).unwrap_or(0) + 1 },
            backup_index: view::newest_backup(records)?.map_or(0, |backup| backup.index),
            series: self.first_series.wrapping_add(weeks),
        };
        Ok(Some(LogState { log, segment_leaves: 1 << head.segment_level, seen }))
    }

    async fn run_round(
        &self,
        state: &LogState,
        round: Round,
        is_stopping: bool,
    ) -> Result<Outcome, Error> {
        let deadline = Instant::now() + if is_stopping { FLUSH_DURATION } else { ROUND_DURATION };
        let recipients = self.recipients_tag();
        let own_kind = Kind::Part { recipients, series: round.series };
        let known = lock(&self.files).take().filter(|_| !round.checks_all);
        let last_written = known.iter().flatten().rfind(|file| file.kind == own_kind).copied();
        let from = last_written.map_or(round.due, |file| file.end.min(round.due));
        let newest = self.list(state, Some(AuditArchive::parts_reaching(from))).await?;
        let by_others = newest.iter().rfind(|file| {
            file.kind != own_kind
                && matches!(file.kind, Kind::Part { recipients: tag, .. } if tag == recipients)
        });
        if let Some(file) = by_others.filter(|file| !round.is_preferred && file.end >= round.due) {
            return Ok(Outcome::Archived(file.end));
        }
        let is_unchanged = |files: &BTreeSet<_>| {
            newest.is_subset(files) && last_written.is_none_or(|file| newest.contains(&file))
        };
        let mut files = match known.filter(is_unchanged) {
            Some(files) => files,
            None => self.list(state, None).await?,
        };

        let (holes, leaves) = self.own_leaves(round.end).await?;
        let Round { series, .. } = round;
        let plan = Plan { files: &files, recipients, series, relies_on_any_series: is_stopping };
        let mut outcome = Outcome::Archived(round.end);
        for (number, file) in plan.missing(leaves, &holes, state.segment_leaves).iter().enumerate()
        {
            if number > 0 && Instant::now() >= deadline {
                outcome = Outcome::Unfinished;
                break;
            }
            if let Err(error) = self.write(state, *file).await {
                // The write may have succeeded. The next round's short listing shows only parts.
                *lock(&self.files) = file.is_part().then_some(files);
                return Err(error);
            }
            files.insert(*file);
        }

        let plan = Plan { files: &files, recipients, series, relies_on_any_series: false };
        let superseded = plan.superseded();
        if self.schedule.destination.as_folder().is_some() && !superseded.is_empty() {
            let folder = AuditArchive::folder(state.log.cluster);
            let paths: Vec<_> = superseded.iter().map(|file| format!("{folder}/{file}")).collect();
            let discard = move |schedule: &BackupSchedule| {
                paths.iter().try_for_each(|path| schedule.destination.discard(path))
            };
            self.schedule.run_with_timeout(discard).await?;
        }
        for file in superseded.iter().filter(|file| file.end < round.due) {
            files.remove(file);
        }
        *lock(&self.files) = Some(files);
        Ok(outcome)
    }

    async fn list(
        &self,
        state: &LogState,
        start_after: Option<String>,
    ) -> Result<BTreeSet<AuditArchive>, Error> {
        let folder = AuditArchive::folder(state.log.cluster);
        let segment_leaves = state.segment_leaves;
        let list = move |BackupSchedule { destination, .. }: &BackupSchedule| {
            let entries = match destination.list(&folder, start_after.as_deref()) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    destination.create_subfolder(&folder).map(|()| Vec::new())?
                }
                entries => entries?,
            };
            let names = entries.iter().map(backup_store::Entry::name);
            Ok(names.filter_map(|name| AuditArchive::parse(name, segment_leaves)).collect())
        };
        self.schedule.run_with_timeout(list).await
    }

    async fn write(&self, state: &LogState, file: AuditArchive) -> Result<(), Error> {
        let handles = &self.service.handles;
        let log = handles.replica.audit();
        let backup_bytes = handles.replica.status().state_bytes;
        let cluster = state.log.cluster;
        let path = format!("{}/{file}", AuditArchive::folder(cluster));
        let checkpoint = state.log.checkpoint.clone().filter(|checkpoint| {
            file.is_part() && (file.first + 1..=file.end).contains(&checkpoint.size)
        });
        // An abandoned attempt may still be writing, so each has its own temporary file.
        let attempt = hex::encode(handles.local.environment().random_id()?);
        let store = move |BackupSchedule { destination, recipients, .. }: &BackupSchedule| {
            let disk = destination.as_folder();
            if let Some(disk) = disk
                && DiskSpace.free_bytes(disk)?
                    < 2 * backup_bytes + MIN_FREE_BYTES.min(DiskSpace.total_bytes(disk)? / 4)
            {
                return Err(io::Error::other("the rest of the disk is kept for backups"));
            }
            let fill = |target: &mut dyn Write| {
                let mut target =
                    EncryptingWriter::start_labelled(recipients, Some(cluster), target)?;
                let leaves = file.first.max(log.retained_range().start)..file.end;
                archive::write(&log, leaves, checkpoint.as_ref(), &mut target)?;
                target.finish()?.flush()?;
                if disk.is_some_and(|disk| disk.join(&path).exists()) {
                    return Err(io::Error::other(format!("{path} was stored meanwhile")));
                }
                Ok(())
            };
            destination.write(&path, &attempt, Box::new(fill)).map(drop)
        };
        self.schedule.run_with_timeout(store).await
    }
}
