//! The background task that extends the current chain, or stays ready to take it over.

use std::sync::atomic::Ordering;
use std::time::Duration;

use backup_store::messages::{ChainReport, ChainRpc, WriterFailure};
use model::{ChainHead, view};
use pipeline::Error;
use tokio::time::{Instant, sleep};

use super::{CurrentChain, IncrementWriter, changes_lost};
use crate::lock;
use crate::metrics::{BACKUP_CHAINS_LOST, BACKUP_INCREMENT_FAILURES};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The pause after an increment, so that a burst of changes needs few files. There is none with
/// `backup_before_use`, because requests then wait for increments.
const BATCH_DELAY: Duration = Duration::from_millis(200);
/// Usage counts and audit records alone are stored at most this often.
const USAGE_INTERVAL: Duration = Duration::from_mins(1);
/// How often the writer checks that the whole chain is still in the destination.
const CHECK_INTERVAL: Duration = Duration::from_mins(10);
/// How long a leader trusts its last look for another node's chain.
const TAKEOVER_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// A writer that has failed for this long lets another node try with a new chain.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a leader whose last write failed leaves the chain with a writer that responds.
const TAKEOVER_DELAY: Duration = Duration::from_mins(10);
/// A new chain that has no increment after this time has probably failed.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_mins(1);

/// What this node remembers about the current chain.
#[derive(Default)]
struct ChainMemory {
    base_index: u64,
    /// The last increment that this node stored. It is ahead of the recorded head while the cluster
    /// has no leader.
    stored: Option<ChainHead>,
    /// When this node last looked for the chain in its destination, and whether it was complete.
    checked: Option<(Instant, bool)>,
    failing_since: Option<Instant>,
    /// When this node learned that a newer chain is being started.
    replaced_since: Option<Instant>,
}

struct Task<'a> {
    writer: &'a IncrementWriter,
    chain: ChainMemory,
    /// The index of the recorded head, and when this node first saw it.
    advanced: (u64, Instant),
    /// When this node's last attempt to write failed, if it did.
    failed_at: Option<Instant>,
}

impl IncrementWriter {
    pub(crate) async fn run(&self) {
        let mut leader = self.service.handles.local.watch_leader();
        let advanced = (0, Instant::now());
        let mut task =
            Task { writer: self, chain: ChainMemory::default(), advanced, failed_at: None };
        loop {
            if let Err(error) = task.step().await {
                tracing::debug!(%error, "cannot advance the continuous backup; retrying");
                sleep(POLL_INTERVAL).await;
                continue;
            }
            tokio::select! {
                () = self.wake.0.notified() => {}
                Ok(()) = leader.changed() => {}
                () = sleep(POLL_INTERVAL) => {}
            }
        }
    }
}

impl Task<'_> {
    async fn step(&mut self) -> Result<(), Error> {
        let handles = &self.writer.service.handles;
        let current = handles.local.read(|view| {
            let current = CurrentChain::read(view)?;
            // A new chain's first increment may end before the old chain does. This node can take
            // the new chain over only if it still has the changes in between.
            if let Some(chain) = &current
                && view::backup_chains(view, Some(&chain.record), 1)?
                    .iter()
                    .any(|next| next.cluster == chain.record.cluster)
                && self.chain.replaced_since.get_or_insert_with(Instant::now).elapsed()
                    < REPLACEMENT_TIMEOUT
            {
                return Ok(current);
            }
            let stored = current.as_ref().map_or(view.index(), |chain| chain.head.index);
            handles.replica.trim_journal(stored.min(self.writer.held_from.load(Ordering::SeqCst)));
            Ok::<_, Error>(current)
        })?;
        // A node that is still replaying its log would extend a chain that has moved on.
        let may_write = handles.replica.is_recovered() && !handles.replica.is_diverged();
        let Some(current) = current.filter(|_| may_write) else {
            return Ok(());
        };
        if self.chain.base_index != current.head.base_index {
            self.chain =
                ChainMemory { base_index: current.head.base_index, ..ChainMemory::default() };
            *lock(&self.writer.failure) = None;
        }
        if self.advanced.0 != current.head.index {
            self.advanced = (current.head.index, Instant::now());
        }
        let successor = lock(&self.writer.successor).take();
        if current.head.writer != handles.local.node_id() {
            self.chain.failing_since = None;
            *lock(&self.writer.failure) = None;
            return self.stand_by(&current).await;
        }
        let stored = self.chain.stored.filter(|stored| stored.index > current.head.index);
        let head = stored.unwrap_or(current.head);
        match successor.filter(|node| handles.local.leader() == Some(*node)) {
            Some(writer) => self.record(ChainHead { writer, ..head }).await,
            None => self.extend(&current, head).await,
        }
    }

    /// On the writer, stores and records the next increment if one is due.
    async fn extend(&mut self, current: &CurrentChain, mut head: ChainHead) -> Result<(), Error> {
        if let Some(obstacle) = self.obstacle(current, head) {
            return Err(self.fail(obstacle, true));
        }
        let is_failing = self.chain.failing_since.is_some();
        let age_max = if is_failing { Duration::ZERO } else { CHECK_INTERVAL };
        let was_stored = self.chain.checked.is_some_and(|(_, is_stored)| is_stored);
        match self.is_stored(current, head, age_max).await {
            Ok(true) => {}
            Ok(false) => {
                if was_stored {
                    BACKUP_CHAINS_LOST.inc();
                }
                let folder = self.writer.schedule.destination.locate(&current.record.folder);
                let message = format!("files of the chain {folder} are missing");
                return Err(self.fail(Error::Internal(message), true));
            }
            Err(error) => return Err(self.fail(error, false)),
        }
        let requested = self.writer.requested_index.load(Ordering::Relaxed);
        let is_due = is_due(current, &head, requested, self.advanced.1.elapsed());
        if is_due {
            head = match self.writer.append(&current.record, head).await {
                Ok(head) => head,
                // The chain was replaced meanwhile, which is no fault of the destination.
                Err(Error::WrongState(_)) => return Ok(()),
                Err(error) => return Err(self.fail(error, false)),
            };
            self.chain.stored = Some(head);
            self.failed_at = None;
        }
        if self.chain.failing_since.take().is_some() {
            tracing::info!(index = head.index, "the continuous backup works again");
            *lock(&self.writer.failure) = None;
        }
        if head != current.head {
            self.record(head).await?;
        }
        if is_due
            && !self.writer.service.handles.local.read(|view| view::backup_before_use(view))?
        {
            sleep(BATCH_DELAY).await;
        }
        Ok(())
    }

    /// On other nodes, makes sure that the journal reaches back to the head, and takes the chain
    /// over while this node leads.
    async fn stand_by(&mut self, current: &CurrentChain) -> Result<(), Error> {
        let handles = &self.writer.service.handles;
        let head = current.head;
        if let Some(index) = handles.replica.journal_start().filter(|start| *start > head.index) {
            self.call_writer(head, ChainRpc::RequestIncrement { index }).await;
            sleep(BATCH_DELAY).await;
            return Ok(());
        }
        if !handles.local.is_leader()
            || self.obstacle(current, head).is_some()
            || !self.is_stored(current, head, TAKEOVER_CHECK_INTERVAL).await?
        {
            return Ok(());
        }
        // A writer that responds hands the chain over itself, so that the chain does not branch.
        let has_failed = self.failed_at.is_some_and(|at| at.elapsed() < TAKEOVER_DELAY);
        let request =
            if has_failed { ChainRpc::RequestIncrement { index: 0 } } else { ChainRpc::HandOver };
        if self.call_writer(head, request).await {
            return Ok(());
        }
        self.record(ChainHead { writer: handles.local.node_id(), ..head }).await
    }

    /// Returns why this node could not continue from `head`, even with a working destination.
    fn obstacle(&self, current: &CurrentChain, head: ChainHead) -> Option<Error> {
        if current.record.recipients != self.writer.recipients_hash {
            return Some(Error::Internal("the chain is encrypted to other recipients".into()));
        }
        let start = self.writer.service.handles.replica.journal_start();
        start.is_none_or(|start| start > head.index).then(changes_lost)
    }

    /// Whether the destination has the chain, according to a check that is at most `age_max` old.
    async fn is_stored(
        &mut self,
        current: &CurrentChain,
        head: ChainHead,
        age_max: Duration,
    ) -> Result<bool, Error> {
        if let Some((_, is_stored)) = self.chain.checked.filter(|(at, _)| at.elapsed() < age_max) {
            return Ok(is_stored);
        }
        let is_stored = self.writer.is_stored(&current.record, head).await?;
        self.chain.checked = Some((Instant::now(), is_stored));
        Ok(is_stored)
    }

    /// Publishes a failure for the leader. `is_permanent` says that retrying cannot help.
    fn fail(&mut self, error: Error, is_permanent: bool) -> Error {
        let since = *self.chain.failing_since.get_or_insert_with(|| {
            tracing::warn!(%error, "cannot extend the continuous backup");
            Instant::now()
        });
        if !is_permanent {
            BACKUP_INCREMENT_FAILURES.inc();
            self.failed_at = Some(Instant::now());
        }
        *lock(&self.writer.failure) = Some(WriterFailure {
            base_index: self.chain.base_index,
            reason: error.to_string(),
            needs_new_chain: is_permanent || since.elapsed() >= FAILURE_TIMEOUT,
        });
        error
    }

    async fn record(&self, head: ChainHead) -> Result<(), Error> {
        self.writer.service.recorder.report_chain(ChainReport::Stored(head)).await
    }

    /// Returns whether the writer accepted the request.
    async fn call_writer(&self, head: ChainHead, request: ChainRpc) -> bool {
        self.writer.service.handles.cluster.try_send(head.writer, request).await
    }
}

/// Whether to write an increment after `head`, which is `age` old.
fn is_due(current: &CurrentChain, head: &ChainHead, requested_index: u64, age: Duration) -> bool {
    let needed_index =
        current.progress.last_change.max(current.progress.through).max(requested_index);
    needed_index > head.index || (current.audit_size > head.audit_size && age >= USAGE_INTERVAL)
}
