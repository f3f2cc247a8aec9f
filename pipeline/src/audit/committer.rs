//! Commits batches of audit records through Raft, and reports to each request whether the state
//! machine accepted its record.

use std::hash::{BuildHasher, Hash};
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use foldhash::fast::RandomState;
use futures_util::future::join_all;
use merkle_log::Leaf;
use model::{
    CLOCK_JUMP_MAX, Command, CommitVerdict, CommitVerdicts, IntendedOutcome, Principal, ReceiptOf,
    Uses, view,
};
use model_types::{NodeId, OperationId, Time};
use raft_store::Replica;
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, SemaphorePermit, oneshot};
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::audit::batch::{AuditRecord, Batch, BatchQueue};
use crate::audit::recent_operations::{AttemptHistory, RecentOperations};
use crate::metrics::{COMMIT_SECONDS, IN_FLIGHT, PENDING, RECORDS};
use crate::{Environment, Error, LogTime, RequestContext};

/// How long a request waits for its audit record before it checks that a quorum still responds. A
/// leader that is cut off would otherwise keep its callers waiting.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for proposing a batch of audit records, which is effectively infinite. The leader
/// must learn whether the batch was committed before it can audit a retry of any request in it.
const PROPOSAL_TIMEOUT: Duration = Duration::from_hours(24 * 365);
/// Limits the memory held by operation results that are waiting for their audit records to be
/// committed. Each result takes one unit, plus one per 32 KiB of its size, so the total is at most
/// 256 MiB.
const CAPACITY_UNITS: usize = 8_192;
const BYTES_PER_UNIT: usize = 32 << 10;
/// If this node's clock is far ahead of the state machine's, a batch of audit records waits at most
/// this long for the leader to poll the members' clocks and advance the state machine's.
const CLOCK_SYNC_TIMEOUT: Duration = Duration::from_millis(500);
const CLOCK_SYNC_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) const NOT_LEADER: Error = Error::NotLeader { leader: None };

type CommitResult = Result<(CommitVerdict, u64), Error>;

/// The request that waits for an audit record, or `None` if the record is written in the
/// background.
type Waiter = Option<WaitingRequest>;

#[derive(Debug)]
struct WaitingRequest {
    operation: OperationId,
    returns_result: bool,
    reply: oneshot::Sender<CommitResult>,
}

/// The part of the capacity that is left to each owner. Owners with the same hash share one.
struct CapacityShares {
    shares: Vec<Semaphore>,
    hasher: RandomState,
}

impl CapacityShares {
    fn new(units: usize) -> Self {
        Self {
            shares: (0..=u8::MAX).map(|_| Semaphore::new(units)).collect(),
            hasher: RandomState::default(),
        }
    }

    fn of(&self, owner: &impl Hash) -> &Semaphore {
        &self.shares[usize::from(self.hasher.hash_one(owner).to_le_bytes()[0])]
    }
}

pub(crate) struct AuditCommitter {
    replica: Replica,
    environment: Environment,
    node: NodeId,
    /// The runtime that serves requests. Batches are committed on the replica's runtime.
    request_runtime: Handle,
    pub(crate) log_time: LogTime,
    pub(crate) recent: Arc<RecentOperations>,
    queue: Mutex<BatchQueue<Waiter>>,
    completed: Notify,
    capacity: Semaphore,
    credential_shares: CapacityShares,
    namespace_shares: CapacityShares,
    clock_sync_started: Mutex<Option<Instant>>,
}

impl AuditCommitter {
    pub(crate) fn new(replica: Replica, environment: Environment, node: NodeId) -> Arc<Self> {
        let recent = Arc::<RecentOperations>::default();
        replica.subscribe(recent.clone());
        let queue = BatchQueue::new(0).into();
        let units = Semaphore::new(CAPACITY_UNITS);
        Arc::new(Self {
            replica,
            environment,
            node,
            request_runtime: Handle::current(),
            log_time: LogTime::default(),
            recent,
            queue,
            completed: Notify::new(),
            capacity: units,
            credential_shares: CapacityShares::new(CAPACITY_UNITS / 2),
            namespace_shares: CapacityShares::new(CAPACITY_UNITS / 4 * 3),
            clock_sync_started: Mutex::default(),
        })
    }

    /// Reserves memory to hold an operation's result of `bytes` bytes until its audit record is
    /// committed. Call this before running the operation on the HSM.
    pub(crate) fn reserve(
        &self,
        request: &RequestContext,
        bytes: usize,
    ) -> Result<[SemaphorePermit<'_>; 3], Error> {
        self.check_disk_space()?;
        let units = u32::try_from(1 + bytes / BYTES_PER_UNIT).unwrap_or(u32::MAX);
        let [credential, namespace, total] = [
            self.credential_shares.of(&request.credential.queue_key()),
            self.namespace_shares.of(&request.namespace),
            &self.capacity,
        ]
        .map(|capacity| capacity.try_acquire_many(units).map_err(|_| queue_full()));
        Ok([credential?, namespace?, total?])
    }

    /// Queues an audit record for commit in this Raft term, without waiting for the outcome.
    pub(crate) fn commit_in_background(
        self: &Arc<Self>,
        term: u64,
        record: AuditRecord,
    ) -> Result<(), Error> {
        self.check_disk_space()?;
        let mut queue = self.queue_for_term(term)?;
        queue.push(record, None);
        self.start_batch_if_ready(queue);
        Ok(())
    }

    /// Commits an audit record in this Raft term. Returns the state machine's verdict and the index
    /// of the audit leaf.
    pub(crate) async fn commit(
        self: &Arc<Self>,
        term: u64,
        record: AuditRecord,
        deadline: Instant,
    ) -> CommitResult {
        self.check_disk_space()?;
        let returns_result = record.entry.intent == IntendedOutcome::Release;
        let _stage = telemetry::stages::enter_local_commit();
        let result = async {
            let result = self.enqueue(term, record, returns_result).await?;
            let mut undelivered =
                DeliveryGuard { committer: self, returns_result, receiver: result };
            (&mut undelivered.receiver).await.unwrap_or(Err(Error::OutcomeUnknown))
        };
        self.while_leading(deadline, pin!(result)).await.unwrap_or(Err(Error::OutcomeUnknown))
    }

    /// Waits for a commit until the deadline, or until this node has lost its quorum.
    async fn while_leading<T>(
        &self,
        deadline: Instant,
        mut commit: Pin<&mut impl Future<Output = T>>,
    ) -> Option<T> {
        loop {
            let end = deadline.min(Instant::now() + COMMIT_TIMEOUT);
            let result = timeout_at(end, commit.as_mut()).await.ok();
            if result.is_some() || end == deadline || !self.replica.holds_lease() {
                return result;
            }
        }
    }

    /// Like [`Self::commit`] for each of `records`. Those of new operations share one lock, one timer
    /// and one wakeup, and only retries take the longer path.
    pub(crate) async fn commit_all(
        self: &Arc<Self>,
        term: u64,
        records: Vec<AuditRecord>,
        deadline: Instant,
    ) -> Vec<CommitResult> {
        let mut results = vec![Err(Error::OutcomeUnknown); records.len()];
        let mut queued = Vec::with_capacity(records.len());
        let mut others = Vec::new();
        match self.check_disk_space().and_then(|()| self.queue_for_term(term)) {
            Ok(mut queue) => {
                for (at, record) in records.into_iter().enumerate() {
                    if queue.pending.len() < CAPACITY_UNITS && self.is_new(&queue, &record) {
                        let returns_result = record.entry.intent == IntendedOutcome::Release;
                        let receiver = queue.push_attempt(record, returns_result);
                        queued.push((
                            at,
                            DeliveryGuard { committer: self, returns_result, receiver },
                        ));
                    } else {
                        others.push(async move { (at, self.commit(term, record, deadline).await) });
                    }
                }
                self.start_batch_if_ready(queue);
            }
            Err(error) => return vec![Err(error); results.len()],
        }
        for (at, result) in join_all(others).await {
            results[at] = result;
        }
        let receiving = async {
            for (at, undelivered) in &mut queued {
                if let Ok(result) = (&mut undelivered.receiver).await {
                    results[*at] = result;
                }
            }
        };
        // After a timeout, the remaining outcomes stay unknown.
        self.while_leading(deadline, pin!(receiving)).await;
        results
    }

    /// Whether no other attempt of the record's operation is queued or in the audit log.
    fn is_new(&self, queue: &BatchQueue<Waiter>, AuditRecord { entry, .. }: &AuditRecord) -> bool {
        entry.attribution.attempt > 0
            && !queue.active_attempts.contains_key(&entry.operation)
            && self.recent.history(entry.operation) == AttemptHistory::default()
    }

    /// Rejects a record before it is queued. If the disks filled up while a batch was in flight,
    /// that batch cannot commit, and a record behind it would wait until it timed out.
    fn check_disk_space(&self) -> Result<(), Error> {
        if self.replica.has_space_for_operations() { Ok(()) } else { Err(disk_full()) }
    }

    /// Queues the audit record for one attempt of a request, keeping the attempts in order: it
    /// waits for earlier attempts to finish, and is never queued after a later one. Order matters
    /// because the audit log takes each retry to mean that the previous attempt's response was
    /// lost.
    async fn enqueue(
        self: &Arc<Self>,
        term: u64,
        mut record: AuditRecord,
        returns_result: bool,
    ) -> Result<oneshot::Receiver<CommitResult>, Error> {
        let operation = record.entry.operation;
        let attempt = record.entry.attribution.attempt;
        let mut checked = 0;
        loop {
            let completed = self.completed.notified();
            let unchecked = {
                let mut queue = self.queue_for_term(term)?;
                let active_attempt = queue.active_attempts.get(&operation);
                let history: AttemptHistory = self.recent.history(operation);
                if attempt <= history.attempt.max(active_attempt.copied().unwrap_or(0)) {
                    return Err(Error::OutcomeUnknown);
                }
                let earlier = history.predecessor(attempt);
                if active_attempt.is_none() && checked >= earlier {
                    let result = queue.push_attempt(record, returns_result);
                    self.start_batch_if_ready(queue);
                    return Ok(result);
                }
                active_attempt.is_none().then_some((earlier, history.success_leaf))
            };
            match unchecked {
                Some((earlier, success_leaf)) => {
                    checked = earlier;
                    if self.is_same_request(earlier, &record).await? {
                        record.entry.again = Some(earlier);
                    } else if success_leaf > 0 {
                        let message = "two different requests have the same operation id";
                        return Err(Error::Internal(message.into()));
                    }
                }
                None => completed.await,
            }
        }
    }

    /// Whether a retry really is the same request as the one in the `earlier` audit leaf. A
    /// retry marks that leaf's response as lost, so without this check a malicious node could
    /// falsify another caller's audit trail by reusing their operation id.
    async fn is_same_request(
        &self,
        earlier: u64,
        AuditRecord { read_set, entry }: &AuditRecord,
    ) -> Result<bool, Error> {
        let files = self.replica.audit();
        let read =
            tokio::task::spawn_blocking(move || Leaf::parse(&files.leaf(earlier).ok()?).ok());
        let leaf = read.await.ok().flatten().ok_or(Error::OutcomeUnknown)?;
        let has_key = |name: &model_types::KeyName| {
            leaf.keys.iter().any(|key| key.name.is_empty() || key.name == name.as_str())
        };
        Ok((leaf.stamp.operation, &leaf.request_id)
            == (entry.operation.0, &entry.attribution.request_id)
            && (&leaf.who, leaf.edge) == (&read_set.by.audit_actor(), entry.attribution.edge.0)
            && leaf.action == entry.attribution.action.audit_name()
            && read_set.key.as_ref().is_none_or(has_key))
    }

    /// Locks and returns the queue of audit records for this Raft term, or fails if it is full.
    /// Records still queued from an earlier term are dropped, and their requests fail with
    /// `NotLeader`.
    fn queue_for_term(&self, term: u64) -> Result<MutexGuard<'_, BatchQueue<Waiter>>, Error> {
        let mut queue = self.queue();
        if queue.term < term {
            let earlier = std::mem::replace(&mut *queue, BatchQueue::new(term));
            for waiting in earlier.pending.into_iter().filter_map(|(_, waiter)| waiter) {
                drop(waiting.reply.send(Err(NOT_LEADER)));
            }
            self.completed.notify_waiters();
        }
        if queue.pending.len() >= CAPACITY_UNITS {
            queue.drop_abandoned();
        }
        match (queue.term == term, queue.pending.len() < CAPACITY_UNITS) {
            (true, true) => Ok(queue),
            (true, false) => Err(queue_full()),
            (false, _) => Err(NOT_LEADER),
        }
    }

    fn start_batch_if_ready(self: &Arc<Self>, mut queue: MutexGuard<'_, BatchQueue<Waiter>>) {
        queue.round_trip = self.replica.pipelined_round_trip();
        let is_claimed = queue.claim_batch();
        let delay_until = is_claimed.then(|| queue.delay_until()).flatten();
        let term = queue.term;
        PENDING.set(queue.pending.len());
        IN_FLIGHT.set(queue.in_flight.len());
        let is_busy = queue.is_busy();
        drop(queue);
        if !is_claimed {
            return;
        }
        // Commit in a separate task, because the request that triggered the batch may be cancelled.
        let committer = Arc::clone(self);
        let commit = async move {
            if let Some(start) = delay_until {
                sleep_until(start).await;
            }
            committer.commit_batch(term).await;
        };
        let runtime = self.replica.runtime();
        let start = move || runtime.spawn(commit);
        if is_busy && delay_until.is_none() {
            // Let the requests that can run now join the batch. On an idle node, this would only wake
            // another thread.
            self.request_runtime.spawn(async move {
                tokio::task::yield_now().await;
                start();
            });
        } else {
            start();
        }
    }

    /// Takes the batch that was claimed in `term`, unless a later term has replaced the queue.
    fn take_batch(self: &Arc<Self>, term: u64) -> Option<Batch<Waiter>> {
        let mut queue = Some(self.queue()).filter(|queue| queue.term == term)?;
        queue.drop_abandoned();
        let batch = queue.take_batch();
        self.start_batch_if_ready(queue);
        batch
    }

    /// Proposes a batch of audit records to Raft and reports the outcome to the waiting requests. A
    /// rejected batch is not proposed again, because its records could then land in the log after
    /// those of the requests' own retries.
    async fn commit_batch(self: Arc<Self>, term: u64) {
        let Some(Batch { number, uses: batch, waiters }) = self.take_batch(term) else { return };
        let started = Instant::now();
        let verdicts = self.propose(term, Uses { leader: self.node, ..batch }).await;
        if verdicts.is_ok() {
            COMMIT_SECONDS.record(started.elapsed());
            RECORDS.add(waiters.len() as u64);
        }
        {
            let mut queue = self.queue();
            if queue.term == term {
                queue.complete(number, verdicts.as_ref().ok().map(|verdicts| verdicts.first));
                for waiting in waiters.iter().flatten() {
                    queue.active_attempts.remove(&waiting.operation);
                }
                self.start_batch_if_ready(queue);
            }
        }
        self.completed.notify_waiters();
        for (at, waiter) in waiters.into_iter().enumerate() {
            let Some(WaitingRequest { returns_result, reply, .. }) = waiter else { continue };
            let result = verdicts.as_ref().map(|it| (it.each[at], it.first + at as u64));
            if let Err(undelivered) = reply.send(result.map_err(Error::clone)) {
                self.report_undelivered(returns_result, &undelivered);
            }
        }
    }

    async fn propose(&self, term: u64, batch: Uses) -> Result<CommitVerdicts, Error> {
        let at = self.timestamp().await?;
        let operation = self.environment.new_operation_id()?;
        let by = Principal::Cluster;
        let command = Command {
            at,
            operation,
            by,
            idempotency: None,
            change: batch.into(),
            attribution: None,
        };
        let committed = match self
            .replica
            .propose_in_term(term, command, Instant::now() + PROPOSAL_TIMEOUT)
            .await
        {
            Err(raft_store::ProposeError::StorageFull) => return Err(disk_full()),
            committed => committed?,
        };
        CommitVerdicts::read(committed.outcome?.receipt)
            .map_err(|_| Error::Internal("a batch has no verdicts".into()))
    }

    /// Returns a timestamp for a batch of audit records. This is normally the local time. The state
    /// machine rejects timestamps far ahead of its own clock, so its clock is used instead if the
    /// gap remains after synchronizing with a majority of the members.
    async fn timestamp(&self) -> Result<Time, Error> {
        let read =
            || Ok::<_, Error>((self.environment.now(), self.replica.read(|view| view::now(view))?));
        let (mut now, mut log) = read()?;
        if now > log.plus(CLOCK_JUMP_MAX) {
            let until = {
                let mut started =
                    self.clock_sync_started.lock().unwrap_or_else(PoisonError::into_inner);
                started.take_if(|at| at.elapsed() > CLOCK_SYNC_INTERVAL);
                *started.get_or_insert_with(Instant::now) + CLOCK_SYNC_TIMEOUT
            };
            if Instant::now() < until && self.log_time.request_update(until).await.is_ok() {
                (now, log) = read()?;
            }
        }
        Ok(if now > log.plus(CLOCK_JUMP_MAX) { log } else { now })
    }

    /// If a request was cancelled after its success was recorded, reports in the next batch that
    /// the result was never delivered.
    fn report_undelivered(self: &Arc<Self>, returns_result: bool, result: &CommitResult) {
        if let (true, Ok((CommitVerdict::Stands, leaf))) = (returns_result, result) {
            let mut queue = self.queue();
            queue.undelivered.push(*leaf);
            self.start_batch_if_ready(queue);
        }
    }

    fn queue(&self) -> MutexGuard<'_, BatchQueue<Waiter>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl BatchQueue<Waiter> {
    fn push_attempt(
        &mut self,
        record: AuditRecord,
        returns_result: bool,
    ) -> oneshot::Receiver<CommitResult> {
        let operation = record.entry.operation;
        let (reply, result) = oneshot::channel();
        self.active_attempts.insert(operation, record.entry.attribution.attempt);
        self.push(record, Some(WaitingRequest { operation, returns_result, reply }));
        result
    }

    /// Drops the audit records of cancelled requests from the front of the queue, where the oldest
    /// requests are. Their callers never got a result, so there is nothing to audit.
    fn drop_abandoned(&mut self) {
        let is_cancelled =
            |(_, waiter): &mut (_, Waiter)| waiter.as_ref().is_some_and(|it| it.reply.is_closed());
        while let Some((record, _)) = self.pending.pop_front_if(is_cancelled) {
            self.active_attempts.remove(&record.entry.operation);
        }
    }
}

/// Handles a request that is cancelled just after its success was committed to the audit log. On
/// drop, this guard has the audit log record that the caller never received the result.
struct DeliveryGuard<'a> {
    committer: &'a Arc<AuditCommitter>,
    returns_result: bool,
    receiver: oneshot::Receiver<CommitResult>,
}

impl Drop for DeliveryGuard<'_> {
    fn drop(&mut self) {
        self.receiver.close();
        if let Ok(result) = self.receiver.try_recv() {
            self.committer.report_undelivered(self.returns_result, &result);
        }
    }
}

fn disk_full() -> Error {
    Error::AuditDegraded("the disks have no room for audit records".into())
}

fn queue_full() -> Error {
    Error::overloaded("too many operations are waiting for their audit records")
}
