//! Coordinates the members' scheduled backups.
//!
//! The leader polls the members' backup status. When a full backup is due, or continuous backup
//! needs a new chain, it instructs one member to take it, preferably a follower. The schedule is
//! not replicated: the file names record which backups exist, so a new leader sees the same history.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use backup_store::messages::{
    BackupStatus, BackupView, ChainResponse, ChainRpc, ChainStatus, VerifiedBackup,
};
use model::{BackupProgress, BackupRecord, BeginContinuousBackup, IncrementSecret, view};
use model_types::{NodeId, Time};
use pipeline::Error;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::config::BackupSchedule;
use crate::due::{ChainBackoff, needs_new_chain, select_backup_node, select_chain_node};
use crate::handles::BackupHandles;
use crate::increments::{CurrentChain, IncrementWriter};
use crate::member::{BackupReason, MemberBackups};
use crate::metrics::{BACKUP_LAG, BACKUP_NEWEST, BACKUP_RECOVERABLE};
use crate::recorder::COMMIT_TIMEOUT;
use crate::stream::BackupService;
use crate::view::{backup_view, continuous_view, lag};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The poll interval of a node that writes increments. Changes are not stored while a chain is missing.
const CONTINUOUS_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long another node's chain may be interrupted before a new one replaces it. This gives the
/// leader time to take it over.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(2);
/// The destination counts as not shared if a chain does not appear in it within this time.
const SHARING_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the last increment may delay a shutdown.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// Schedules the cluster's backups, and runs this node's. Clones share state.
#[derive(Clone, Debug)]
pub struct ScheduledBackups {
    service: Arc<BackupService>,
    /// Unset if this node has no backup schedule.
    member: Arc<OnceLock<Arc<MemberBackups>>>,
}

/// What the leader remembers between polls.
#[derive(Default)]
struct ChainWatch {
    interrupted_since: Option<Instant>,
    backoff: ChainBackoff,
}

impl ScheduledBackups {
    pub fn new(handles: BackupHandles) -> Self {
        Self { service: Arc::new(BackupService::new(Arc::new(handles))), member: Arc::default() }
    }

    /// Sets the backup schedule. Call this once, before [`Self::run`].
    pub fn configure(&self, schedule: BackupSchedule) {
        let _ = self.member.set(Arc::new(MemberBackups::new((*self.service).clone(), schedule)));
    }

    /// Runs the background tasks until `stop` is set, and then stores the last changes.
    pub async fn run(self, mut stop: watch::Receiver<bool>) {
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => {}
            () = Box::pin(self.run_tasks()) => {}
        }
        let Some(member) = self.member.get() else { return };
        let increments = async {
            if let Some(writer) = self.increments()
                && timeout(FLUSH_TIMEOUT, writer.flush()).await != Ok(Ok(()))
            {
                tracing::warn!("stopping before the last changes are in the backup");
            }
        };
        let _ = tokio::join!(increments, timeout(FLUSH_TIMEOUT, Box::pin(member.archiver.flush())));
    }

    async fn run_tasks(&self) {
        let own = async {
            if let Some(member) = self.member.get() {
                tokio::join!(Box::pin(member.run()), self.publish_newest());
            }
        };
        tokio::join!(
            Box::pin(self.coordinate()),
            own,
            self.publish_lag(),
            self.service.recorder.run()
        );
    }

    /// Returns the part that serves callers: downloads and the records of drills.
    pub fn service(&self) -> &BackupService {
        &self.service
    }

    /// Returns this node's newest complete backup that is not in the replicated state yet.
    pub fn newest_unrecorded(&self) -> Option<BackupRecord> {
        self.service.recorder.newest_pending()
    }

    /// On the leader, commits the record of a backup that the member `from` has made or found.
    pub async fn commit_record(&self, from: NodeId, backup: BackupRecord) -> Result<(), Error> {
        self.service.recorder.commit(from, backup).await
    }

    /// Returns the status of this node's scheduled backups.
    pub fn status(&self) -> BackupStatus {
        self.member.get().map(|member| member.status()).unwrap_or_default()
    }

    /// Returns the cluster-wide backup status, or `None` if no backup is configured or required.
    pub async fn view(&self) -> Option<BackupView> {
        let (statuses, chains) = tokio::join!(self.statuses(), self.chain_statuses());
        let is_required = self.is_required();
        if !is_required && statuses.iter().all(|(_, status)| status.interval_ms.is_none()) {
            return None;
        }
        let local = &self.service.handles.local;
        let progress = local.read(|view| view::backup_progress(view)).ok().flatten();
        let is_configured =
            progress.is_some() && chains.iter().any(|(_, status)| status.is_continuous);
        let continuous = (is_configured || is_required)
            .then(|| continuous_view(&progress.unwrap_or_default(), &chains, local.now()));
        let has_audit_archive = self.member.get().is_some_and(|own| own.archiver.is_current());
        let targets = backup_store::messages::group_by_target(&chains);
        let foreign = chains.into_iter().filter(|(_, status)| status.foreign_count > 0);
        let foreign_backups = foreign
            .map(|(node, status)| (node, status.foreign_count, status.foreign_names))
            .collect();
        Some(BackupView {
            continuous,
            foreign_backups,
            has_audit_archive,
            targets,
            ..backup_view(&statuses)
        })
    }

    /// Starts a backup at the leader's request, without waiting for it to finish.
    pub fn begin(&self, reason: BackupReason) -> Result<(), Error> {
        let missing = || Error::WrongState("this node has no backup schedule".into());
        Arc::clone(self.member.get().ok_or_else(missing)?).begin(reason)
    }

    /// Handles another member's request.
    pub async fn handle(&self, from: NodeId, request: ChainRpc) -> Result<ChainResponse, Error> {
        let writer =
            self.increments().ok_or(Error::WrongState("this node writes no increments".into()));
        match request {
            ChainRpc::Status => return Ok(ChainResponse::Status(self.chain_status())),
            ChainRpc::SeesChain => return self.sees_chain().await.map(ChainResponse::SeesChain),
            ChainRpc::Shares(base) => {
                return Ok(ChainResponse::Shares(writer?.shares(&base).await));
            }
            ChainRpc::Begin => self.begin(BackupReason::NewChain)?,
            ChainRpc::Report(report) => self.service.recorder.commit_chain(report).await?,
            ChainRpc::HandOver => writer?.hand_over(from),
            ChainRpc::RequestIncrement { index } => writer?.request_increment(index),
        }
        Ok(ChainResponse::Done)
    }

    /// Checks that every node that can lead writes increments, and that all writers find the current
    /// chain in their destination. Otherwise a restore from one destination could lack keys.
    pub async fn check_shared_destination(&self, deadline: Instant) -> Result<(), Error> {
        let handles = &self.service.handles;
        let deadline = deadline.min(Instant::now() + SHARING_TIMEOUT);
        let members = handles.local.read(|view| view::present_members(view))?;
        for member in members.iter().filter(|member| member.role.serves_clients()) {
            let mut problem = "it cannot list its destination in time".to_owned();
            let check = async {
                loop {
                    let sees_chain = if member.node == handles.local.node_id() {
                        self.sees_chain().await
                    } else {
                        handles.cluster.sees_chain(member.node).await
                    };
                    problem = match &sees_chain {
                        Ok(Some(true)) => return true,
                        Ok(None) if member.is_standby() => return true,
                        Ok(None) => "it has no [backup] section, or `continuous = false`".into(),
                        Ok(Some(false)) => "its destination lacks the newest backup. If the first \
                                            backup is still running, try again later"
                            .into(),
                        Err(error) => error.to_string(),
                    };
                    if sees_chain != Ok(Some(false)) {
                        return false;
                    }
                    sleep(CONTINUOUS_POLL_INTERVAL).await;
                }
            };
            if timeout_at(deadline, check).await != Ok(true) {
                let failure = self.view().await.and_then(|view| view.continuous?.failure);
                let problem =
                    failure.map_or(problem, |cause| format!("the backup is failing: {cause}"));
                let message = format!(
                    "`backup_before_use` needs a bucket or a shared folder as the backup destination \
                     of every voter. The check failed for {}: {problem}",
                    member.name
                );
                return Err(Error::WrongState(message.into()));
            }
        }
        Ok(())
    }

    /// Returns `None` if this node writes no increments.
    async fn sees_chain(&self) -> Result<Option<bool>, Error> {
        let Some(writer) = self.increments() else { return Ok(None) };
        self.service.handles.cluster.catch_up(Instant::now() + SHARING_TIMEOUT).await?;
        writer.sees_current_chain().await.map(Some)
    }

    /// Triggers due backups while this node is the leader.
    async fn coordinate(&self) {
        let interval = self.increments().map_or(POLL_INTERVAL, |_| CONTINUOUS_POLL_INTERVAL);
        let mut watch = ChainWatch::default();
        loop {
            sleep(interval).await;
            if !self.service.handles.local.is_leader() || self.service.handles.cluster.is_draining()
            {
                watch = ChainWatch::default();
            } else if let Err(error) = self.trigger_if_due(&mut watch).await {
                tracing::warn!(%error, "failed to start a scheduled backup");
            }
        }
    }

    async fn trigger_if_due(&self, watch: &mut ChainWatch) -> Result<(), Error> {
        let handles = &self.service.handles;
        let me = handles.local.node_id();
        let is_diverged = |node: &NodeId| handles.cluster.diverged_members().contains_key(node);
        let mut statuses = self.statuses().await;
        statuses.retain(|(node, _)| !is_diverged(node));
        let backups = backup_view(&statuses);
        if backups.running.is_some()
            || statuses.iter().all(|(_, status)| status.interval_ms.is_none())
        {
            return Ok(());
        }
        let mut chains = self.chain_statuses().await;
        chains.retain(|(node, status)| status.is_continuous && !is_diverged(node));
        if !chains.is_empty() {
            self.begin_continuous_backup().await?;
        }
        let continuous: Vec<_> = chains.iter().map(|(node, _)| *node).collect();
        let current = handles.local.read(|view| CurrentChain::read(view))?;
        // The chain's full backup counts for the schedule even while the node that wrote it is down.
        if let Some(CurrentChain { record, .. }) = current.as_ref().filter(|_| !chains.is_empty()) {
            let last = VerifiedBackup {
                at: record.at,
                index: record.base_index,
                bytes: record.base_bytes,
            };
            statuses.push((me, BackupStatus { last: Some(last), ..BackupStatus::default() }));
        }
        // A diverged member may have written the newest backup or one of its increments.
        let diverged_at = handles.cluster.diverged_members().into_values().max().unwrap_or(0);
        for (_, status) in &mut statuses {
            status.last.take_if(|last| last.index < diverged_at);
        }
        match select_backup_node(handles.local.now(), me, &statuses, &continuous) {
            Some(node) if node == me => return self.begin(BackupReason::Schedule),
            Some(node) => return handles.cluster.begin_backup(node).await,
            None => {}
        }
        let Some(node) = select_chain_node(me, backups.last.map(|(node, _)| node), &chains) else {
            return Ok(());
        };
        if let Some(chain) = current {
            let drill = handles.local.read(|view| view::last_drill(view))?;
            // A node cannot decrypt its chain, so only a drill can find a damaged file in it. A
            // chain's time has whole seconds.
            let has_failed_drill = drill.is_some_and(|drill| {
                !drill.result.has_passed() && drill.at.0 / 1000 > chain.record.at.0 / 1000
            });
            if !has_failed_drill && !needs_new_chain(&chain.head, chain.record.base_bytes, &chains)
            {
                watch.interrupted_since = None;
                return Ok(());
            }
            let since = *watch.interrupted_since.get_or_insert_with(Instant::now);
            if chain.head.writer != me && since.elapsed() < TAKEOVER_TIMEOUT {
                return Ok(());
            }
        }
        let newest_index = backups.last.map_or(0, |(_, last)| last.index);
        if !watch.backoff.allows(Instant::now(), newest_index, handles.replica.status().state_bytes)
        {
            Ok(())
        } else if node == me {
            self.begin(BackupReason::NewChain)
        } else {
            handles.cluster.send(node, ChainRpc::Begin).await
        }
    }

    /// Creates the secret that authenticates increments, which every later full backup contains.
    async fn begin_continuous_backup(&self) -> Result<(), Error> {
        let handles = &self.service.handles;
        if handles.local.read(|view| view::backup_progress(view))?.is_some() {
            return Ok(());
        }
        let mut secret = IncrementSecret([0; 32]);
        crypto::random(&mut secret.0).map_err(|error| Error::Internal(error.to_string()))?;
        let deadline = Instant::now() + COMMIT_TIMEOUT;
        handles.system.commit(BeginContinuousBackup(secret), deadline).await
    }

    /// Runs apart from the writer, so that the lag keeps growing while a write hangs, and if
    /// `backup_before_use` is on although no node writes increments.
    async fn publish_lag(&self) {
        let local = &self.service.handles.local;
        let mut was_needed = false;
        let mut pending_since = None;
        loop {
            let progress = local.read(|view| view::backup_progress(view)).ok().flatten();
            let is_needed =
                (self.increments().is_some() && progress.is_some()) || self.is_required();
            if is_needed {
                // There is no progress record until some node has begun the continuous backup. Until
                // then, the lag is the time for which key versions have waited for a backup.
                let released = local.read(|view| view::is_released_through(view, u64::MAX));
                let is_pending = released.is_ok_and(|is_released| !is_released);
                pending_since = pending_since.or(Some(local.now())).filter(|_| is_pending);
                let progress = progress.unwrap_or(BackupProgress {
                    behind_since: pending_since,
                    ..BackupProgress::default()
                });
                // A node that is cut off from the leader does not learn of stored increments.
                let lag = local.leader().map_or(0, |_| lag(&progress, local.now()).0);
                BACKUP_LAG.set(Duration::from_millis(lag).as_secs_f64());
                BACKUP_RECOVERABLE.set(progress.head.is_some_and(|head| head.is_recoverable));
            } else if was_needed {
                // A gauge cannot be withdrawn, and its last value must not keep an alert firing.
                BACKUP_LAG.set(0.0);
                BACKUP_RECOVERABLE.set(true);
            }
            was_needed = is_needed;
            sleep(if is_needed { CONTINUOUS_POLL_INTERVAL } else { POLL_INTERVAL }).await;
        }
    }

    /// Whether new key material waits for the continuous backup.
    fn is_required(&self) -> bool {
        self.service.handles.local.read(|view| view::backup_before_use(view)).unwrap_or_default()
    }

    /// Publishes the time of the cluster's newest backup, because a site's monitoring may not see the
    /// node that makes the backups.
    async fn publish_newest(&self) {
        let mut newest = Time(0);
        loop {
            let last = backup_view(&self.statuses().await).last;
            newest = last.map_or(newest, |(_, last)| newest.max(last.at));
            BACKUP_NEWEST.set(newest.0 / 1000);
            sleep(if newest == Time(0) { POLL_INTERVAL } else { Duration::from_mins(1) }).await;
        }
    }

    async fn statuses(&self) -> Vec<(NodeId, BackupStatus)> {
        let handles = &self.service.handles;
        let mut statuses = handles.cluster.backup_statuses().await;
        statuses.insert(0, (handles.local.node_id(), self.status()));
        statuses
    }

    async fn chain_statuses(&self) -> Vec<(NodeId, ChainStatus)> {
        let handles = &self.service.handles;
        let mut statuses = handles.cluster.chain_statuses().await;
        statuses.push((handles.local.node_id(), self.chain_status()));
        statuses.sort_by_key(|(node, _)| *node);
        statuses
    }

    fn chain_status(&self) -> ChainStatus {
        self.member.get().map(|member| member.chain_status()).unwrap_or_default()
    }

    fn increments(&self) -> Option<&IncrementWriter> {
        self.member.get()?.increments()
    }
}
