//! Commits batches of audit records through Raft, and reports to each request whether the state
//! machine accepted its record.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use merkle_log::Leaf;
use model::{Command, Intent, MAX_JUMP, Principal, ReceiptOf, Uses, Verdict, Verdicts, view};
use model_types::{NodeId, OperationId, Time};
use raft_store::Replica;
use tokio::sync::{Notify, Semaphore, SemaphorePermit, oneshot};
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::audit::batch::{Queue, Record};
use crate::audit::recent_operations::{Fate, Recent};
use crate::metrics::{COMMIT_SECONDS, IN_FLIGHT, PENDING, RECORDS};
use crate::{Error, LogTime, Seams};

/// How long a request waits for its audit record. A partitioned leader never completes the commit,
/// and must not keep its callers waiting.
const COMMIT: Duration = Duration::from_secs(2);
/// Effectively no timeout. Until a batch's outcome is known, retries of its operations must wait.
const FLIGHT: Duration = Duration::from_hours(24 * 365);
/// Limits the results that wait for their audit records. Each takes one unit plus one per 32 KiB,
/// which allows 256 MiB in total.
const PLACES: usize = 8_192;
const PLACE_BYTES: usize = 32 << 10;
/// How long a batch waits for the replicated clock to be advanced from the members' clocks.
const CLOCKS: Duration = Duration::from_millis(500);
const CLOCKS_AGAIN: Duration = Duration::from_secs(10);

pub(crate) const NOT_LEADER: Error = Error::NotLeader { leader: None };

type Told = Result<(Verdict, u64), Error>;

/// The request that waits for an audit record, or `None` if the record is written in the
/// background.
type Waiter = Option<Waiting>;

#[derive(Debug)]
struct Waiting {
    operation: OperationId,
    releases: bool,
    tell: oneshot::Sender<Told>,
}

pub(crate) struct Release {
    replica: Replica,
    seams: Seams,
    node: NodeId,
    pub(crate) log_time: LogTime,
    pub(crate) recent: Arc<Recent>,
    queue: Mutex<Queue<Waiter>>,
    completed: Notify,
    places: Semaphore,
    clocks_asked: Mutex<Option<Instant>>,
}

impl Release {
    pub(crate) fn new(replica: Replica, seams: Seams, node: NodeId) -> Arc<Self> {
        let recent = Arc::<Recent>::default();
        replica.subscribe(recent.clone());
        let (queue, places) = (Queue::new(0, Instant::now()).into(), Semaphore::new(PLACES));
        Arc::new(Self {
            replica,
            seams,
            node,
            log_time: LogTime::default(),
            recent,
            queue,
            completed: Notify::new(),
            places,
            clocks_asked: Mutex::default(),
        })
    }

    /// Reserves memory for a result of this size. Call this before using the HSM.
    pub(crate) fn place(&self, bytes: usize) -> Result<SemaphorePermit<'_>, Error> {
        if !self.replica.has_room_for_uses() {
            return Err(no_room());
        }
        let places = u32::try_from(1 + bytes / PLACE_BYTES).unwrap_or(u32::MAX);
        self.places.try_acquire_many(places).map_err(|_| too_many())
    }

    /// Yields to the thread's other tasks. Meanwhile the next batch waits for this operation's
    /// record.
    pub(crate) async fn give_way(self: &Arc<Self>) {
        self.queue().backlog += 1;
        let _backlog = Backlog(self);
        tokio::task::yield_now().await;
    }

    /// Queues an audit record for commit in this Raft term, without waiting for the outcome.
    pub(crate) fn note(self: &Arc<Self>, term: u64, record: Record) -> Result<(), Error> {
        if !self.replica.has_room_for_uses() {
            return Err(no_room());
        }
        let mut queue = self.queue_of(term)?;
        queue.push(record, None);
        self.launch(queue);
        Ok(())
    }

    /// Commits an audit record in this Raft term. Returns the state machine's verdict and the index
    /// of the audit leaf.
    pub(crate) async fn commit(
        self: &Arc<Self>,
        term: u64,
        record: Record,
        deadline: Instant,
    ) -> Told {
        let releases = record.one.intent == Intent::Release;
        let told = async {
            let told = self.enqueue(term, record, releases).await?;
            let mut unread = Unread { release: self, releases, told };
            (&mut unread.told).await.unwrap_or(Err(Error::OutcomeUnknown))
        };
        timeout_at(deadline.min(Instant::now() + COMMIT), told)
            .await
            .unwrap_or(Err(Error::OutcomeUnknown))
    }

    /// Queues an attempt's audit record once all earlier attempts of the same operation have
    /// finished, and never after a later attempt. A retry marks the previous record as undelivered,
    /// so an abandoned attempt that is still running must not be ordered after the retry.
    async fn enqueue(
        self: &Arc<Self>,
        term: u64,
        mut record: Record,
        releases: bool,
    ) -> Result<oneshot::Receiver<Told>, Error> {
        let (operation, attempt) = (record.one.operation, record.one.attribution.attempt);
        loop {
            let completed = self.completed.notified();
            let unchecked = {
                let mut queue = self.queue_of(term)?;
                let (in_hand, Fate { attempt: known, released }) =
                    (queue.in_hand.get(&operation), self.recent.fate(operation));
                if attempt <= known.max(in_hand.copied().unwrap_or(0)) {
                    return Err(Error::OutcomeUnknown);
                }
                if in_hand.is_none() && record.one.again.unwrap_or(0) >= released {
                    let (tell, told) = oneshot::channel();
                    queue.in_hand.insert(operation, attempt);
                    queue.push(record, Some(Waiting { operation, releases, tell }));
                    self.launch(queue);
                    return Ok(told);
                }
                in_hand.is_none().then_some(released)
            };
            match unchecked {
                Some(earlier) => {
                    record.one.again = Some(self.of_same_request(earlier, &record).await?);
                }
                None => completed.await,
            }
        }
    }

    /// Checks that the `earlier` audit leaf belongs to the same request. Otherwise a member could
    /// mark another caller's leaf as undelivered by reusing its operation id.
    async fn of_same_request(
        &self,
        earlier: u64,
        Record { basis, one }: &Record,
    ) -> Result<u64, Error> {
        let files = self.replica.audit();
        let read =
            tokio::task::spawn_blocking(move || Leaf::parse(&files.leaf(earlier).ok()?).ok());
        let leaf = read.await.ok().flatten().ok_or(Error::OutcomeUnknown)?;
        let names = |name: &model_types::KeyName| {
            leaf.keys.iter().any(|key| key.name.is_empty() || key.name == name.as_str())
        };
        let is_same = (leaf.stamp.operation, &leaf.request_id)
            == (one.operation.0, &one.attribution.request_id)
            && (&leaf.who, leaf.edge) == (&basis.by.who(), one.attribution.edge.0)
            && leaf.action == one.attribution.action.recorded()
            && basis.key.as_ref().is_none_or(names);
        if is_same {
            Ok(earlier)
        } else {
            Err(Error::Internal("two different requests have the same operation id".into()))
        }
    }

    /// Locks the queue for this Raft term, if it is not full. Records left from an earlier term
    /// were never proposed, so their requests fail with `NotLeader`.
    fn queue_of(&self, term: u64) -> Result<MutexGuard<'_, Queue<Waiter>>, Error> {
        let mut queue = self.queue();
        if queue.term < term {
            let earlier = std::mem::replace(&mut *queue, Queue::new(term, Instant::now()));
            queue.backlog = earlier.backlog;
            for waiting in earlier.pending.into_iter().filter_map(|(.., waiter)| waiter) {
                drop(waiting.tell.send(Err(NOT_LEADER)));
            }
            self.completed.notify_waiters();
        }
        if queue.pending.len() >= PLACES {
            queue.drop_abandoned();
        }
        match (queue.term == term, queue.pending.len() < PLACES) {
            (true, true) => Ok(queue),
            (true, false) => Err(too_many()),
            (false, _) => Err(NOT_LEADER),
        }
    }

    fn launch(self: &Arc<Self>, mut queue: MutexGuard<'_, Queue<Waiter>>) {
        queue.drop_abandoned();
        let (sealed, term) = (queue.seal(Instant::now()), queue.term);
        PENDING.set(queue.pending.len());
        IN_FLIGHT.set(queue.in_flight.len());
        drop(queue);
        if let Some((batch, waiters)) = sealed {
            // Commit in a separate task, because the request that triggered the batch may be
            // cancelled.
            self.replica.runtime().spawn(Arc::clone(self).fly(term, batch, waiters));
        }
    }

    /// Proposes a batch exactly once and notifies its requests. A rejected batch is never proposed
    /// again, so that the attempts of an operation appear in the log in order.
    async fn fly(self: Arc<Self>, term: u64, batch: Uses, waiters: Vec<Waiter>) {
        let began = Instant::now();
        let verdicts = self.propose(term, Uses { leader: self.node, ..batch }).await;
        if verdicts.is_ok() {
            COMMIT_SECONDS.record(began.elapsed());
            RECORDS.add(waiters.len() as u64);
        }
        let mut gathers_until = None;
        {
            let mut queue = self.queue();
            if queue.term == term {
                queue.complete(
                    verdicts.as_ref().ok().map(|verdicts| verdicts.first),
                    began.elapsed(),
                );
                let callers = queue.in_hand.len();
                gathers_until = queue.gather(callers, Instant::now());
                for waiting in waiters.iter().flatten() {
                    queue.in_hand.remove(&waiting.operation);
                }
                self.launch(queue);
            }
        }
        self.completed.notify_waiters();
        for (at, waiter) in waiters.into_iter().enumerate() {
            let Some(Waiting { releases, tell, .. }) = waiter else { continue };
            let told = verdicts.as_ref().map(|it| (it.each[at], it.first + at as u64));
            if let Err(unread) = tell.send(told.map_err(Error::clone)) {
                self.lose(releases, &unread);
            }
        }
        if let Some(until) = gathers_until {
            sleep_until(until).await;
            self.launch(self.queue());
        }
    }

    async fn propose(&self, term: u64, batch: Uses) -> Result<Verdicts, Error> {
        let (at, operation, by) = (self.time().await?, self.seams.operation()?, Principal::Cluster);
        let command = Command {
            at,
            operation,
            by,
            idempotency: None,
            change: batch.into(),
            attribution: None,
        };
        let committed =
            match self.replica.propose_in_term(term, command, Instant::now() + FLIGHT).await {
                Err(raft_store::ProposeError::StorageFull) => return Err(no_room()),
                committed => committed?,
            };
        Verdicts::read(committed.outcome?.receipt)
            .map_err(|_| Error::Internal("a batch has no verdicts".into()))
    }

    /// A timestamp that the state machine will accept: this node's clock, or the replicated time if
    /// this node is still far ahead after a majority's clocks were polled.
    async fn time(&self) -> Result<Time, Error> {
        let read =
            || Ok::<_, Error>((self.seams.now(), self.replica.read(|view| view::now(view))?));
        let (mut now, mut log) = read()?;
        if now > log.plus(MAX_JUMP) {
            let until = {
                let mut asked = self.clocks_asked.lock().unwrap_or_else(PoisonError::into_inner);
                asked.take_if(|at| at.elapsed() > CLOCKS_AGAIN);
                *asked.get_or_insert_with(Instant::now) + CLOCKS
            };
            if Instant::now() < until && self.log_time.bring_up(until).await.is_ok() {
                (now, log) = read()?;
            }
        }
        Ok(if now > log.plus(MAX_JUMP) { log } else { now })
    }

    /// If a request was cancelled after its success was recorded, reports in the next batch that
    /// the result was never delivered.
    fn lose(self: &Arc<Self>, releases: bool, told: &Told) {
        if let (true, Ok((Verdict::Stands, leaf))) = (releases, told) {
            let mut queue = self.queue();
            queue.lost.push(*leaf);
            self.launch(queue);
        }
    }

    fn queue(&self) -> MutexGuard<'_, Queue<Waiter>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Queue<Waiter> {
    /// Drops the records of cancelled requests from the front of the queue, where timeouts occur
    /// first. Those requests returned no result, so they need no audit leaf.
    fn drop_abandoned(&mut self) {
        let is_gone = |(.., waiter): &mut (_, _, Waiter)| {
            waiter.as_ref().is_some_and(|it| it.tell.is_closed())
        };
        while let Some((_, one, _)) = self.pending.pop_front_if(is_gone) {
            self.in_hand.remove(&one.operation);
        }
    }
}

/// Removes an operation from the backlog count when dropped, so that the next batch does not wait
/// for a cancelled request.
struct Backlog<'a>(&'a Arc<Release>);

impl Drop for Backlog<'_> {
    fn drop(&mut self) {
        let mut queue = self.0.queue();
        queue.backlog -= 1;
        self.0.launch(queue);
    }
}

/// Detects a commit result that arrives just as its request is cancelled, and reports it as
/// undelivered.
struct Unread<'a> {
    release: &'a Arc<Release>,
    releases: bool,
    told: oneshot::Receiver<Told>,
}

impl Drop for Unread<'_> {
    fn drop(&mut self) {
        self.told.close();
        if let Ok(told) = self.told.try_recv() {
            self.release.lose(self.releases, &told);
        }
    }
}

fn no_room() -> Error {
    Error::AuditDegraded("the disks have no room for audit records".into())
}

fn too_many() -> Error {
    Error::AuditDegraded(
        "too many operations are waiting for their audit records: retry later".into(),
    )
}
