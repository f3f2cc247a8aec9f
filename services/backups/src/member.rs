//! Runs the backup tasks of a node that has a destination, and performs the actions of their steps.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use backup_store::Entry;
use backup_store::messages::{BackupStatus, ChainReport, ChainStatus, DestinationStatus};
use futures_util::future::join_all;
use model::{BackupTarget, Change, DestinationReport, Receipt, view};
use model_types::ClusterId;
use pipeline::{Error, Subscriber};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::archives::AuditArchiver;
use crate::config::BackupSchedule;
use crate::full::FullBackupWriter;
use crate::increments::IncrementWriter;
use crate::inventory::Inventory;
use crate::lock;
use crate::metrics::{BACKUP_CHAINS_LOST, BACKUP_FAILURES, BACKUP_INTERVAL};
use crate::recorder::file_of;
use crate::step::{
    Action, BackupReason, Event, Failure, Input, Inspection, Member, MemberConfig, Output, Task,
    last_increment,
};
use crate::stream::BackupService;

/// A task steps at least this often, because nothing wakes it when the node finishes its recovery.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a status waits for a check of the destination. Shorter than the timeout of its request.
const CHECK_WAIT: Duration = Duration::from_millis(400);
const CHECK_POLL_INTERVAL: Duration = Duration::from_millis(2);
/// How many backups of other clusters the status names.
const FOREIGN_NAMES_MAX: usize = 5;
/// The cluster in the record of a backup whose origin is unknown. It may contain any key.
const UNKNOWN_CLUSTER: ClusterId = ClusterId([0; 16]);
/// A node cannot delete from a bucket, so its probes go where the lifecycle rule for backups applies.
const PROBE_FOLDER: &str = "strongroom-probes";

/// The backups of a node that has a backup schedule.
#[derive(Debug)]
pub(crate) struct MemberBackups {
    pub(crate) service: BackupService,
    pub(crate) schedule: Arc<BackupSchedule>,
    pub(crate) config: MemberConfig,
    pub(crate) increments: IncrementWriter,
    pub(crate) archiver: AuditArchiver,
    full: FullBackupWriter,
    target: BackupTarget,
    steps: Mutex<Member>,
    wakers: Arc<Wakers>,
    /// The last listing of a folder, and what it was found to hold.
    inventory: Mutex<Option<(Vec<Entry>, Arc<Inventory>)>>,
}

/// Wakes each [`Task`].
#[derive(Debug, Default)]
struct Wakers([Notify; 3]);

impl MemberBackups {
    /// Does no I/O, so that a destination that hangs cannot keep the node from starting.
    pub(crate) fn new(service: BackupService, schedule: Arc<BackupSchedule>) -> Self {
        BACKUP_INTERVAL.set(schedule.interval.as_secs_f64());
        let handles = &service.handles;
        let wakers = Arc::<Wakers>::default();
        if schedule.continuous {
            handles.replica.begin_journal();
            handles.local.subscribe(wakers.clone());
        }
        let config = MemberConfig {
            node: handles.local.node_id(),
            node_name: handles.local.node().name.clone(),
            interval: schedule.interval,
            is_continuous: schedule.continuous,
            is_folder: schedule.destination.as_folder().is_some(),
            destination: schedule.destination.to_string(),
            recipients: schedule.recipients_hash(),
        };
        Self {
            increments: IncrementWriter::new(service.clone(), Arc::clone(&schedule)),
            archiver: AuditArchiver::new(service.clone(), Arc::clone(&schedule)),
            full: FullBackupWriter::new(service.clone(), Arc::clone(&schedule)),
            target: schedule.destination.target(&schedule.recipients),
            service,
            schedule,
            config,
            steps: Mutex::default(),
            wakers,
            inventory: Mutex::default(),
        }
    }

    /// Runs this member's background tasks.
    pub(crate) async fn run(&self) {
        let tasks = [Task::Monitor, Task::FullBackup].into_iter();
        let tasks = tasks.chain(self.config.is_continuous.then_some(Task::Writer));
        tokio::join!(
            join_all(tasks.map(|task| self.run_task(task))),
            Box::pin(self.archiver.run())
        );
    }

    async fn run_task(&self, task: Task) {
        let mut leader = self.service.handles.local.watch_leader();
        let mut event = None;
        loop {
            let action = self.step(task, event.as_ref()).inspect(|_| event = None);
            let action = action.unwrap_or(Action::Wait(POLL_INTERVAL));
            if let Action::Wait(delay) = action {
                tokio::select! {
                    () = self.wakers.0[task as usize].notified() => {}
                    Ok(()) = leader.changed() => {}
                    () = sleep(delay.min(POLL_INTERVAL)) => {}
                }
            } else {
                let started_at = Instant::now();
                let result = self.perform(&action).await;
                event = Some(Event { action, started_at, result });
            }
        }
    }

    /// Takes one step, and publishes what it has changed.
    fn step(&self, task: Task, event: Option<&Event>) -> Result<Action, Error> {
        let handles = &self.service.handles;
        let (action, journal_floor, problem) = self.update(|member, input| {
            let was_running = member.full.is_running();
            let was_failing = member.writer.failure(input).is_some();
            let action = member.step(task, input, event);
            if was_running && !member.full.is_running() {
                log_backup(member.full.last_failure().map(|(_, cause)| cause));
            }
            match member.writer.failure(input) {
                Some(failure) if !was_failing => {
                    tracing::warn!(error = failure.reason, "cannot extend the continuous backup");
                }
                None if was_failing => tracing::info!("this node's increments no longer fail"),
                Some(_) | None => {}
            }
            let journal_floor = (task == Task::Writer).then(|| member.journal_floor(input));
            (action, journal_floor, event.map(|_| member.monitor.problem(input.config)))
        })?;
        if let Some(index) = journal_floor {
            handles.replica.trim_journal(index);
        }
        if let Some(problem) = problem {
            handles.cluster.report_destination(self.config.is_folder, problem);
        }
        Ok(action)
    }

    /// Gives access to the steps' state, with what this node knows now.
    pub(crate) fn update<T>(
        &self,
        change: impl FnOnce(&mut Member, Input<'_>) -> T,
    ) -> Result<T, Error> {
        let handles = &self.service.handles;
        // The lock orders the inputs, so that no step sees an earlier time or state than another did.
        let mut member = lock(&self.steps);
        let input = Input {
            journal_start: handles.replica.journal_start(),
            state: &self.service.state()?,
            now: Instant::now(),
            config: &self.config,
            leader: handles.local.leader(),
            may_write: handles.replica.is_recovered() && !handles.replica.is_diverged(),
        };
        Ok(change(&mut member, input))
    }

    pub(crate) fn wake(&self, task: Task) {
        self.wakers.0[task as usize].notify_one();
    }

    async fn perform(&self, action: &Action) -> Result<Output, Failure> {
        let BackupService { handles, recorder, .. } = &self.service;
        match action {
            Action::Wait(_) => {}
            Action::Inspect { records_found } => {
                return Ok(Output::Inspected(self.inspect(*records_found).await?));
            }
            Action::Probe => self.probe().await.map_err(Failure::destination)?,
            Action::Snapshot => return Ok(Output::Snapshot(self.full.prepare().await?)),
            Action::StoreBackup { name, stall_timeout } => {
                return self.full.store(*name, *stall_timeout).await.map(Output::Backup);
            }
            Action::CheckSharing(base) => self.check_sharing(*base).await?,
            Action::StoreIncrement { chain, head, confirm } => {
                let (head, file) = self.increments.store(chain, *head, confirm.as_deref()).await?;
                return Ok(Output::Increment(head, file));
            }
            Action::ConfirmChain { chain, increments } => {
                self.increments.confirm(chain, increments).await?;
            }
            Action::CheckChain { chain, head } => {
                return Ok(Output::Increment(*head, self.increments.check(chain, *head).await?));
            }
            Action::Report(report) => {
                recorder.report_chain(report.clone()).await?;
                if matches!(report, ChainReport::Destination(DestinationReport::FilesLost { .. })) {
                    BACKUP_CHAINS_LOST.inc();
                }
            }
            Action::Call(node, request) => {
                if !handles.cluster.try_send(*node, request.clone()).await {
                    return Err(Failure::Other("the writer did not accept the request".into()));
                }
            }
            Action::DeleteExpired { newest, needed } => {
                self.full.delete_expired(*newest, needed.clone()).await?;
            }
        }
        Ok(Output::Done)
    }

    async fn inspect(&self, records_found: bool) -> Result<Inspection, Failure> {
        let BackupService { handles, recorder, .. } = &self.service;
        // Read this first. A record from after the listing would make a new folder look emptied.
        let recorded = handles.local.read(|view| view::backup_destination(view, self.config.node));
        let recorded = recorded.map_err(Error::from)?;
        let known = lock(&self.inventory).clone();
        let reader = Arc::clone(recorder);
        let read = move |BackupSchedule { destination, .. }: &BackupSchedule| {
            let entries = destination.list("", None)?;
            // A folder is listed often, and its files must be opened to tell whose they are.
            if let Some((known, inventory)) = known
                && known == entries
                && inventory.is_newest_unchanged(destination, &entries)
            {
                return Ok((known, inventory));
            }
            let inventory = Inventory::read(destination, &entries, &reader)?;
            Ok((entries, Arc::new(inventory)))
        };
        let listing = self.schedule.run_with_timeout(read).await.map_err(Failure::destination)?;
        let inventory = Arc::clone(&listing.1);
        *lock(&self.inventory) = self.config.is_folder.then_some(listing);
        for backup in inventory.backups.iter().filter(|_| records_found) {
            let cluster = backup.cluster.unwrap_or(UNKNOWN_CLUSTER);
            recorder.enqueue(recorder.describe_file(&backup.file, cluster));
        }
        Ok(handles.local.read(|view| inventory.inspect(view, recorded))?)
    }

    async fn probe(&self) -> Result<(), Error> {
        let id = hex::encode(self.service.handles.local.environment().random_id()?);
        let path = match self.schedule.destination.as_folder() {
            Some(_) => format!(".strongroom-{id}.probe"),
            None => format!("{PROBE_FOLDER}/{id}"),
        };
        let probe = move |BackupSchedule { destination, .. }: &BackupSchedule| {
            destination.write(&path, &id, Box::new(|target| target.write_all(b"\n")))?;
            destination.discard(&path)
        };
        self.schedule.run_with_timeout(probe).await
    }

    /// Starts a full backup, without waiting for it to finish.
    pub(crate) fn begin(&self, reason: BackupReason) -> Result<(), Error> {
        if !self.update(|member, input| member.full.begin(input, reason))? {
            return Err(Error::WrongState("a backup is already running".into()));
        }
        self.wake(Task::FullBackup);
        Ok(())
    }

    /// Has the tasks check the destination unless they have just done so, and waits briefly for that.
    pub(crate) async fn check(&self) {
        let deadline = Instant::now() + CHECK_WAIT;
        lock(&self.steps).request_check(&self.config);
        self.wake(Task::Monitor);
        self.wake(Task::Writer);
        while lock(&self.steps).is_checking() && Instant::now() < deadline {
            sleep(CHECK_POLL_INTERVAL).await;
        }
    }

    /// On the writer, stores the last changes before the node stops.
    pub(crate) async fn flush(&self) -> Result<(), Failure> {
        match self.update(|_, input| last_increment(input))? {
            Some(action) if self.config.is_continuous => self.perform(&action).await.map(drop),
            Some(_) | None => Ok(()),
        }
    }

    pub(crate) fn status(&self) -> Result<BackupStatus, Error> {
        self.update(|member, input| {
            let recorded = self.service.recorder.newest_scheduled(input.state)?;
            Ok(member.status(input, recorded.as_ref().map(file_of)))
        })?
    }

    pub(crate) fn chain_status(&self) -> Result<ChainStatus, Error> {
        let mut status = self.update(|member, input| member.chain_status(input))?;
        if let Some((_, inventory)) = &*lock(&self.inventory) {
            let names = inventory.foreign().map(|backup| backup.name.to_string());
            status.foreign_names = names.take(FOREIGN_NAMES_MAX).collect();
            status.foreign_count = inventory.foreign().count() as u64;
        }
        Ok(status)
    }

    pub(crate) fn destination_status(&self) -> DestinationStatus {
        DestinationStatus {
            state: lock(&self.steps).destination_state(&self.config),
            target: Some(self.target.clone()),
            has_audit_archive: self.archiver.is_current(),
            needs_kit: !self.schedule.without_kit,
        }
    }
}

impl Subscriber for Wakers {
    fn applied(&self, change: &Change, _: &Receipt) {
        if !change.is_audit_only() {
            self.replaced();
        }
    }

    fn replaced(&self) {
        self.0[Task::Writer as usize].notify_one();
    }
}

fn log_backup(failure: Option<String>) {
    if let Some(error) = failure {
        tracing::error!(error, "a scheduled backup failed");
        BACKUP_FAILURES.inc();
    } else {
        tracing::info!("a scheduled backup finished");
    }
}
