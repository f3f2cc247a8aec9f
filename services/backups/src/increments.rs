//! Continuous backup: writes the changes since the last full backup as a chain of increments.
//!
//! The replicated state names the chain's head and its writer. The node that wrote the full backup
//! is the first writer. The leader takes over if it finds the chain in its own destination, because
//! it learns of changes first. Every node keeps the changes since the head in memory for that.
//!
//! Safety does not depend on having one writer: an increment holds only committed changes, has a
//! unique name, and is recorded only after it is stored.

mod task;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use backup_store::messages::{ChainBase, ChainReport, WriterFailure};
use backup_store::{BackupName, ChainName, Increment, base_hash, is_chain_stored};
use futures_util::future::join_all;
use model::{BackupProgress, ChainHead, ChainRecord, Change, Member, Receipt, Records, view};
use model_types::NodeId;
use pipeline::{Error, Subscriber};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::config::BackupSchedule;
use crate::lock;
use crate::metrics::BACKUP_INCREMENTS;
use crate::stream::BackupService;

/// How long a new chain may take to replace the old one. It allows for an election.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(15);
/// Shorter than the timeout of the request that asks for the lookup.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(4);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Writes this node's increments.
#[derive(Debug)]
pub(crate) struct IncrementWriter {
    service: BackupService,
    schedule: Arc<BackupSchedule>,
    recipients_hash: [u8; 32],
    wake: Arc<Waker>,
    /// The journal must keep the changes after this index, for a full backup that is being written.
    held_from: AtomicU64,
    /// Another node has asked for an increment that reaches this index.
    requested_index: AtomicU64,
    /// The leader that has asked to become the writer.
    successor: Mutex<Option<NodeId>>,
    failure: Mutex<Option<WriterFailure>>,
}

/// Keeps the journal from being trimmed until it is dropped.
pub(crate) struct JournalHold<'a>(&'a AtomicU64);

/// The newest chain, as the replicated state records it.
#[derive(Debug)]
pub(crate) struct CurrentChain {
    pub(crate) record: ChainRecord,
    pub(crate) head: ChainHead,
    progress: BackupProgress,
    /// The number of audit records now.
    audit_size: u64,
}

#[derive(Debug, Default)]
struct Waker(Notify);

impl IncrementWriter {
    pub(crate) fn new(service: BackupService, schedule: Arc<BackupSchedule>) -> Self {
        let wake = Arc::<Waker>::default();
        service.handles.replica.begin_journal();
        service.handles.local.subscribe(wake.clone());
        Self {
            recipients_hash: schedule.recipients_hash(),
            service,
            schedule,
            wake,
            held_from: AtomicU64::new(u64::MAX),
            requested_index: AtomicU64::new(0),
            successor: Mutex::default(),
            failure: Mutex::default(),
        }
    }

    /// Returns why this node could not extend the chain when it last tried.
    pub(crate) fn failure(&self) -> Option<WriterFailure> {
        lock(&self.failure).clone()
    }

    /// Asks for an increment that reaches `index`, even if nothing important has changed.
    pub(crate) fn request_increment(&self, index: u64) {
        let applied = self.service.handles.replica.applied_index();
        self.requested_index.fetch_max(index.min(applied), Ordering::Relaxed);
        self.wake.0.notify_one();
    }

    /// Makes `leader` the writer after the increment that is under way.
    pub(crate) fn hand_over(&self, leader: NodeId) {
        *lock(&self.successor) = Some(leader);
        self.wake.0.notify_one();
    }

    /// Keeps all changes from now on. Call this before taking the snapshot for a new chain.
    pub(crate) fn hold_journal(&self) -> JournalHold<'_> {
        let applied = self.service.handles.replica.applied_index();
        self.held_from.store(applied, Ordering::SeqCst);
        JournalHold(&self.held_from)
    }

    /// Makes a stored full backup the start of the current chain, and waits until the chain has
    /// caught up with the old one.
    pub(crate) async fn begin_chain(
        &self,
        name: ChainName,
        base_bytes: u64,
        state_digest: &str,
    ) -> Result<(), Error> {
        let local = &self.service.handles.local;
        if local.read(|view| view::backup_before_use(view))? {
            self.check_destination(name.base).await?;
        }
        let record = ChainRecord {
            cluster: name.cluster,
            base_index: name.base.index,
            base_bytes,
            folder: name.to_string(),
            recipients: self.recipients_hash,
            at: name.base.at,
            node_name: local.node().name.clone(),
            end: None,
        };
        self.report_with_retries(ChainReport::Begun(Box::new(record.clone()))).await?;
        let create = move |schedule: &BackupSchedule| {
            schedule.destination.create_subfolder(&name.to_string())
        };
        self.schedule.run_with_timeout(create).await?;
        let base = ChainHead {
            base_index: record.base_index,
            index: record.base_index,
            hash: base_hash(record.base_index, state_digest),
            ..ChainHead::default()
        };
        let head = self.append(&record, base).await?;
        self.report_with_retries(ChainReport::Stored(head)).await?;
        let deadline = Instant::now() + BEGIN_TIMEOUT;
        while self.current()?.is_some_and(|chain| chain.head.index < chain.progress.through) {
            if Instant::now() >= deadline {
                return Err(Error::Internal(
                    "the new chain has not caught up with the old one".into(),
                ));
            }
            sleep(RETRY_DELAY).await;
        }
        Ok(())
    }

    /// Fails if a new chain would move the backup to a destination or to recipients that most voters
    /// do not have. One node with a missing mount or a wrong key could otherwise take the chain with
    /// it, and a restore would lack keys that were used.
    async fn check_destination(&self, base: BackupName) -> Result<(), Error> {
        let local = &self.service.handles.local;
        let mut voters = local.read(|view| view::present_members(view))?;
        voters.retain(|member| member.has_vote() && member.role.may_lead());
        let new = ChainBase { file: base.to_string(), recipients: self.recipients_hash };
        let with_new = self.voters_sharing(&voters, &new).await;
        if with_new.len() * 2 > voters.len() {
            return Ok(());
        }
        // Voters that are down or broken must not block a chain that stays where the current one is.
        if let Some(CurrentChain { record, .. }) = self.current()? {
            let file = chain_name(&record)?.base.to_string();
            let current = ChainBase { file, recipients: record.recipients };
            if self.shares(&current).await
                && self.voters_sharing(&voters, &current).await.is_subset(&with_new)
            {
                return Ok(());
            }
        }
        voters.retain(|voter| !with_new.contains(&voter.node));
        let others: Vec<_> = voters.into_iter().map(|voter| voter.name).collect();
        Err(Error::Internal(format!(
            "`backup_before_use` needs a shared destination, so no chain starts in {} until most \
             voters use it with the same recipients. These do not: {}",
            self.schedule.destination,
            others.join(", ")
        )))
    }

    /// Returns the voters that [share](Self::shares) a full backup, which this node is known to do.
    async fn voters_sharing(&self, voters: &[Member], base: &ChainBase) -> BTreeSet<NodeId> {
        let handles = &self.service.handles;
        let mut responses = Vec::new();
        for &Member { node, .. } in voters {
            responses.push(async move {
                let is_own = node == handles.local.node_id();
                (is_own || handles.cluster.shares(node, base.clone()).await == Ok(true))
                    .then_some(node)
            });
        }
        join_all(responses).await.into_iter().flatten().collect()
    }

    /// Whether this node has the same recipients, and finds the full backup in its destination. An
    /// error counts as `false`.
    pub(crate) async fn shares(&self, base: &ChainBase) -> bool {
        if base.recipients != self.recipients_hash {
            return false;
        }
        let name = base.file.as_str();
        let stem = name.trim_end_matches(".age").to_owned();
        let list = move |schedule: &BackupSchedule| schedule.destination.list("", Some(&stem));
        let listing = timeout(LOOKUP_TIMEOUT, self.schedule.run_blocking(list)).await;
        listing.into_iter().flatten().flatten().any(|entry| entry.path == name)
    }

    /// On the writer, stores the last changes before the node stops. The increment is not recorded,
    /// because the cluster may have no quorum any more.
    pub(crate) async fn flush(&self) -> Result<(), Error> {
        if let Some(CurrentChain { record, head, progress, audit_size }) = self.current()?
            && head.writer == self.service.handles.local.node_id()
            && (progress.last_change > head.index || audit_size > head.audit_size)
            && record.recipients == self.recipients_hash
            && self.is_stored(&record, head).await?
        {
            self.append(&record, head).await?;
        }
        Ok(())
    }

    /// Whether this node's destination has the whole current chain.
    pub(crate) async fn sees_current_chain(&self) -> Result<bool, Error> {
        match self.current()? {
            Some(chain) if chain.record.recipients != self.recipients_hash => {
                Err(Error::Internal("its recipients differ from those of the newest backup".into()))
            }
            Some(chain) => self.is_stored(&chain.record, chain.head).await,
            None => Ok(false),
        }
    }

    async fn is_stored(&self, chain: &ChainRecord, head: ChainHead) -> Result<bool, Error> {
        let name = chain_name(chain)?;
        let check =
            move |schedule: &BackupSchedule| is_chain_stored(&schedule.destination, name, &head);
        self.schedule.run_with_timeout(check).await
    }

    /// Stores everything that this node has applied since `head`, and returns the new head.
    ///
    /// A failed increment is never kept for a retry, so no destroyed key waits to be written.
    async fn append(&self, chain: &ChainRecord, head: ChainHead) -> Result<ChainHead, Error> {
        self.service.check_not_diverged()?;
        let handles = &self.service.handles;
        let writer = handles.local.node_id();
        let name = chain_name(chain)?;
        let (increment, secret, next) = handles.local.read(|view| {
            // Destruction certificates rely on no increment reaching the end of its chain.
            let record = view::backup_chain(view, chain.cluster, chain.base_index)?;
            let is_open =
                record.is_some_and(|record| record.end.is_none() && record.folder == chain.folder);
            let secret = view::increment_secret(view)?.filter(|_| is_open);
            let secret = secret.ok_or_else(|| Error::WrongState("a newer chain exists".into()))?;
            let delta = handles.replica.changes_after(view, head.index).ok_or_else(changes_lost)?;
            let at = view::now(view)?;
            let next = ChainHead {
                index: delta.index,
                at,
                increments: head.increments + 1,
                audit_size: audit_size(view)?,
                is_recoverable: view::is_recoverable(view)?,
                writer,
                ..head
            };
            let increment =
                Increment { cluster: chain.cluster, previous: head.hash, writer, at, delta };
            Ok::<_, Error>((increment, secret, next))
        })?;
        // An abandoned attempt may still be writing the same increment, so each has its own
        // temporary file.
        let attempt = hex::encode(handles.local.environment().random_id()?);
        let store = move |BackupSchedule { destination, recipients, .. }: &BackupSchedule| {
            if let Some(folder) = destination.as_folder() {
                // In a folder, it costs little to notice at once that the full backup is gone.
                folder.join(name.base.to_string()).metadata()?;
            }
            let file = increment.encrypt(&secret, recipients)?;
            let path = format!("{name}/{}", file.name);
            let fill: backup_store::Fill<'_> = Box::new(|target| target.write_all(&file.bytes));
            let bytes = destination.write(&path, &attempt, fill)?;
            BACKUP_INCREMENTS.inc();
            Ok(ChainHead { hash: file.hash, bytes: head.bytes + bytes, ..next })
        };
        self.schedule.run_with_timeout(store).await
    }

    async fn report_with_retries(&self, report: ChainReport) -> Result<(), Error> {
        let deadline = Instant::now() + BEGIN_TIMEOUT;
        loop {
            match self.service.recorder.report_chain(report.clone()).await {
                Err(_) if Instant::now() < deadline => sleep(RETRY_DELAY).await,
                result => return result,
            }
        }
    }

    fn current(&self) -> Result<Option<CurrentChain>, Error> {
        self.service.handles.local.read(|view| CurrentChain::read(view))
    }
}

impl CurrentChain {
    pub(crate) fn read(records: &dyn Records) -> Result<Option<Self>, Error> {
        let Some(progress) = view::backup_progress(records)? else { return Ok(None) };
        let Some((head, cluster)) = progress.head.zip(view::cluster(records)?) else {
            return Ok(None);
        };
        let audit_size = audit_size(records)?;
        let record = view::backup_chain(records, cluster.id, head.base_index)?;
        Ok(record.map(|record| Self { record, head, progress, audit_size }))
    }
}

impl Subscriber for Waker {
    fn applied(&self, change: &Change, _: &Receipt) {
        if !change.is_audit_only() {
            self.0.notify_one();
        }
    }

    fn replaced(&self) {
        self.0.notify_one();
    }
}

impl Drop for JournalHold<'_> {
    fn drop(&mut self) {
        self.0.store(u64::MAX, Ordering::SeqCst);
    }
}

/// Parsing also keeps another member from directing this node's writes outside the destination.
fn chain_name(chain: &ChainRecord) -> Result<ChainName, Error> {
    ChainName::parse(&chain.folder)
        .ok_or_else(|| Error::Internal("the chain has an invalid name".into()))
}

fn audit_size(records: &dyn Records) -> Result<u64, Error> {
    Ok(view::audit_head(records)?.map_or(0, |head| head.tree.size()))
}

fn changes_lost() -> Error {
    let message = "the node has restarted or fallen too far behind, so it needs a new full backup";
    Error::Internal(message.into())
}
