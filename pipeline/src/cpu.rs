//! Runs expensive work beside the runtime's worker threads, and limits how much one caller may run.
//!
//! Each credential and each namespace has a few CPU slots, and a queue for them. Work in a slot has a
//! thread of its own, so the operating system shares the processors between it and the cheap
//! requests. Work that would wait too long is rejected before it starts
//! (docs/internals/adr/0072-load.md).

use std::collections::HashMap;
use std::future::{Future, poll_fn};
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::time::Duration;

use model_types::Namespace;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

use crate::{Credential, Error, RequestContext};

/// The assumed processor time of one step, which is one poll of a request that has no estimate.
const STEP_ESTIMATE: Duration = Duration::from_millis(1);
/// A job of this length needs a processor of its own. Many at once would all miss their deadlines.
const LONG_JOB: Duration = Duration::from_secs(1);
/// A job of this length needs two processors, because they may be hardware threads of one core.
const VERY_LONG_JOB: Duration = Duration::from_millis(2_500);

/// Cryptographic operations and the steps of other requests have separate queues, so that no
/// administrative request waits behind a long batch.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
enum WorkKind {
    Operation,
    Step,
}

#[derive(Clone, Debug, Eq, Hash, PartialEq)]
enum QueueOwner {
    Credential(u64, WorkKind),
    /// For requests without a credential, such as those of ACME.
    Source(Option<IpAddr>, WorkKind),
    Namespace(Namespace, WorkKind),
}

/// The queues that a job passes, in this order.
#[derive(Clone, Debug)]
struct JobQueues {
    credential: QueueOwner,
    namespace: Option<QueueOwner>,
}

impl JobQueues {
    fn new(request: &RequestContext, kind: WorkKind) -> Self {
        Self {
            credential: if request.credential == Credential::None {
                QueueOwner::Source(request.origin.source, kind)
            } else {
                QueueOwner::Credential(request.credential.queue_key(), kind)
            },
            namespace: Some(QueueOwner::Namespace(request.namespace.clone(), kind)),
        }
    }
}

/// The queues of one node.
#[derive(Debug)]
pub struct CpuQueues {
    processors: u32,
    /// Only the queues that have work.
    queues: Arc<Mutex<HashMap<QueueOwner, Queue>>>,
    /// Limits the long jobs of all callers. Very long ones have their own limit, so that they delay no others.
    long_jobs: Arc<Semaphore>,
    very_long_jobs: Arc<Semaphore>,
}

#[derive(Debug)]
struct Queue {
    slots: Arc<Semaphore>,
    load: QueueLoad,
}

/// The running and waiting work of a queue.
#[derive(Clone, Copy, Debug)]
struct QueueLoad {
    slots: u32,
    jobs: u32,
    /// The sum of the jobs' estimates.
    backlog: Duration,
    /// The recent ratio of the actual time to the estimate.
    slowdown: f64,
}

impl QueueLoad {
    /// Whether a job may join. If it has to wait, it must be expected to finish within half of
    /// `time_left`, because the estimates are rough.
    fn admits(&self, estimate: Duration, time_left: Duration) -> bool {
        self.jobs < self.slots
            || (self.backlog / self.slots + estimate).mul_f64(self.slowdown) <= time_left / 2
    }
}

/// A job's place in a queue, and later its slot.
#[derive(Debug)]
struct QueueEntry {
    queues: Arc<Mutex<HashMap<QueueOwner, Queue>>>,
    owner: QueueOwner,
    estimate: Duration,
    slot: Option<(OwnedSemaphorePermit, Instant)>,
}

/// Permission to run one job on a thread of its own. Drop it as soon as the job is done.
#[derive(Clone, Debug)]
pub(crate) struct CpuSlot {
    _held: Arc<(QueueEntry, Option<QueueEntry>, Option<OwnedSemaphorePermit>)>,
}

tokio::task_local! {
    static CURRENT_SLOT: CpuSlot;
}

impl CpuSlot {
    /// Whether the calling code already runs in a slot. Waiting for a second one could deadlock.
    pub(crate) fn is_held() -> bool {
        CURRENT_SLOT.try_with(|_| ()).is_ok()
    }

    /// Runs one poll of the job without blocking the runtime's other tasks.
    pub(crate) fn run<T>(&self, step: impl FnOnce() -> T) -> T {
        CURRENT_SLOT.sync_scope(self.clone(), || blocking(step))
    }
}

/// Like Tokio's function, but the request's slot stays in use until `work` ends. Otherwise one caller
/// could start any number of threads.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    let slot = CURRENT_SLOT.try_with(CpuSlot::clone).ok();
    tokio::task::spawn_blocking(move || {
        let _slot = slot;
        work()
    })
}

impl Default for CpuQueues {
    fn default() -> Self {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        Self::new(u32::try_from(processors).unwrap_or(1))
    }
}

impl CpuQueues {
    fn new(processors: u32) -> Self {
        let long_jobs = Arc::new(Semaphore::new(processors as usize));
        let very_long_jobs = Arc::new(Semaphore::new(processors.div_ceil(2) as usize));
        Self { processors, queues: Arc::default(), long_jobs, very_long_jobs }
    }

    /// Waits for a slot. Fails at once if the job could not finish in time behind the others.
    pub(crate) async fn admit(
        &self,
        request: &RequestContext,
        estimate: Duration,
    ) -> Result<CpuSlot, Error> {
        self.acquire(JobQueues::new(request, WorkKind::Operation), estimate, Some(request.deadline))
            .await
    }

    /// Runs each step of a request in a slot, and holds none while the request waits. Only the first
    /// step can be rejected, because later ones may follow a change.
    pub fn run_steps<'a>(&'a self, request: &RequestContext) -> StepRunner<'a> {
        StepRunner {
            queues: self,
            owners: JobQueues::new(request, WorkKind::Step),
            deadline: request.deadline,
        }
    }

    async fn acquire(
        &self,
        owners: JobQueues,
        estimate: Duration,
        deadline: Option<Instant>,
    ) -> Result<CpuSlot, Error> {
        let credential = self.enter(owners.credential, estimate, deadline).await?;
        let namespace = match owners.namespace {
            Some(owner) => Some(self.enter(owner, estimate, deadline).await?),
            None => None,
        };
        let processors = match deadline.filter(|_| estimate >= LONG_JOB) {
            Some(deadline) => Some(self.take_processors(estimate, deadline).await?),
            None => None,
        };
        Ok(CpuSlot { _held: Arc::new((credential, namespace, processors)) })
    }

    /// Waits until the node's limit on long jobs admits this one, in the order of arrival.
    async fn take_processors(
        &self,
        estimate: Duration,
        deadline: Instant,
    ) -> Result<OwnedSemaphorePermit, Error> {
        let limit = if estimate >= VERY_LONG_JOB { &self.very_long_jobs } else { &self.long_jobs };
        let latest = deadline.checked_sub(estimate * 3 / 2).unwrap_or(deadline);
        let permit = timeout_at(latest, Arc::clone(limit).acquire_owned()).await;
        permit.ok().and_then(Result::ok).ok_or_else(|| {
            Error::overloaded("this node's processors are busy with other long requests")
        })
    }

    async fn enter(
        &self,
        owner: QueueOwner,
        estimate: Duration,
        deadline: Option<Instant>,
    ) -> Result<QueueEntry, Error> {
        let busy = || {
            Error::overloaded(match owner {
                QueueOwner::Credential(..) => "this credential has too much expensive work waiting",
                QueueOwner::Source(..) => "this address has too much expensive work waiting",
                QueueOwner::Namespace(..) => "this namespace has too much expensive work waiting",
            })
        };
        let slots = {
            let mut queues = lock(&self.queues);
            let queue = queues.entry(owner.clone()).or_insert_with(|| self.new_queue(&owner));
            let time_left = deadline.map(|end| end.saturating_duration_since(Instant::now()));
            if time_left.is_some_and(|left| !queue.load.admits(estimate, left)) {
                return Err(busy());
            }
            queue.load.jobs += 1;
            queue.load.backlog += estimate;
            Arc::clone(&queue.slots)
        };
        let mut entry = QueueEntry {
            queues: Arc::clone(&self.queues),
            owner: owner.clone(),
            estimate,
            slot: None,
        };
        let permit = match deadline {
            // The job must start early enough to finish.
            Some(end) => {
                let latest = end.checked_sub(estimate).unwrap_or(end);
                timeout_at(latest, slots.acquire_owned()).await.map_err(|_| busy())?
            }
            None => slots.acquire_owned().await,
        };
        entry.slot = Some((permit.map_err(|_| busy())?, Instant::now()));
        Ok(entry)
    }

    /// One credential can use every processor, but leaves a slot to the others in its namespace.
    fn new_queue(&self, owner: &QueueOwner) -> Queue {
        let slots = self.processors + u32::from(matches!(owner, QueueOwner::Namespace(..)));
        let load = QueueLoad { slots, jobs: 0, backlog: Duration::ZERO, slowdown: 1.0 };
        Queue { slots: Arc::new(Semaphore::new(slots as usize)), load }
    }
}

impl Drop for QueueEntry {
    fn drop(&mut self) {
        let mut queues = lock(&self.queues);
        let Some(Queue { load, .. }) = queues.get_mut(&self.owner) else { return };
        load.jobs -= 1;
        load.backlog -= self.estimate;
        if let Some((_, started)) = &self.slot {
            let ratio = started.elapsed().div_duration_f64(self.estimate.max(STEP_ESTIMATE));
            load.slowdown += (ratio - load.slowdown) / 4.0;
        }
        if load.jobs == 0 {
            queues.remove(&self.owner);
        }
    }
}

/// See [`CpuQueues::run_steps`].
#[derive(Debug)]
pub struct StepRunner<'a> {
    queues: &'a CpuQueues,
    owners: JobQueues,
    deadline: Instant,
}

impl StepRunner<'_> {
    /// Lets the request wait only behind those of its own credential.
    #[must_use]
    pub fn outside_namespace_queue(mut self) -> Self {
        self.owners.namespace = None;
        self
    }

    pub async fn run<T>(
        self,
        mut work: Pin<&mut (dyn Future<Output = Result<T, Error>> + Send + '_)>,
    ) -> Result<T, Error> {
        let mut deadline = Some(self.deadline);
        loop {
            let slot =
                self.queues.acquire(self.owners.clone(), STEP_ESTIMATE, deadline.take()).await?;
            let step = poll_fn(|context| Poll::Ready(slot.run(|| work.as_mut().poll(context))));
            if let Poll::Ready(result) = step.await {
                return result;
            }
            drop(slot);
            // The work has registered this task's waker, so the next poll comes when it can continue.
            let mut was_polled = false;
            poll_fn(|_| {
                if std::mem::replace(&mut was_polled, true) {
                    Poll::Ready(())
                } else {
                    Poll::Pending
                }
            })
            .await;
        }
    }
}

/// Runs `work` on this thread, while another thread takes over the runtime's other tasks.
pub(crate) fn blocking<T>(work: impl FnOnce() -> T) -> T {
    let mut work = Some(work);
    let mut result = None;
    // Tokio's code for this is large, and is compiled only once for a trait object.
    blocking_dyn(&mut || result = work.take().map(|work| work()));
    result.expect("the work has run")
}

fn blocking_dyn(work: &mut dyn FnMut()) {
    if Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread {
        tokio::task::block_in_place(work);
    } else {
        work();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn caller(credential: u64, namespace: &str) -> JobQueues {
        let namespace = Namespace::new(namespace).unwrap();
        JobQueues {
            credential: QueueOwner::Credential(credential, WorkKind::Operation),
            namespace: Some(QueueOwner::Namespace(namespace, WorkKind::Operation)),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn long_jobs_of_all_namespaces_take_turns_on_the_processors() {
        let queues = CpuQueues::new(2);
        let started = Instant::now();
        let job = async |number: u64, millis| {
            let estimate = Duration::from_millis(millis);
            let owners = caller(number, &format!("n{number}"));
            let slot = queues.acquire(owners, estimate, Some(started + 10 * SECOND)).await;
            let start = slot.is_ok().then(|| started.elapsed().as_secs());
            tokio::time::sleep(estimate).await;
            start
        };
        let starts = tokio::join!(biased; job(1, 5_000), job(2, 5_000), job(3, 1_000), job(4, 2_000), job(5, 1_000), job(6, 900));
        assert_eq!(starts, (Some(0), None, Some(0), Some(0), Some(1), Some(0)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_caller_queues_only_what_can_finish_and_leaves_room_for_others() {
        let queues = CpuQueues::new(2);
        let deadline = Some(Instant::now() + SECOND);
        let job =
            |owners, tenths: u32| Box::pin(queues.acquire(owners, tenths * SECOND / 10, deadline));
        // A free slot takes a job of any size.
        let first = job(caller(1, "a"), 3).await.unwrap();
        let second = job(caller(1, "a"), 3).await.unwrap();
        let mut waiting = job(caller(1, "a"), 2);
        assert!(waiting.as_mut().now_or_never().is_none());
        let rejected = job(caller(1, "a"), 2).now_or_never().unwrap().unwrap_err();
        assert_eq!(rejected.subcode(), Some("overloaded"));

        let neighbour = job(caller(2, "a"), 1).now_or_never().unwrap().unwrap();
        assert!(job(caller(3, "a"), 5).now_or_never().unwrap().is_err());
        drop(job(caller(4, "b"), 9).now_or_never().unwrap().unwrap());
        drop((first, neighbour));
        drop((waiting.await.unwrap(), second));
        assert!(lock(&queues.queues).is_empty());
    }

    #[tokio::test]
    async fn work_on_another_thread_keeps_the_slot_of_a_cancelled_request() {
        let queues = CpuQueues::new(1);
        let (finish, finished) = std::sync::mpsc::channel::<()>();
        let slot = queues.acquire(caller(1, "a"), SECOND, None).await.unwrap();
        let work = slot.run(|| spawn_blocking(move || finished.recv()));
        drop(slot);
        assert!(queues.acquire(caller(1, "a"), SECOND, None).now_or_never().is_none());
        finish.send(()).unwrap();
        work.await.unwrap().unwrap();
        assert!(lock(&queues.queues).is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_holds_no_slot_while_it_waits() {
        let queues = CpuQueues::new(1);
        let started = Instant::now();
        let request = async || {
            let work = pin!(tokio::time::sleep(SECOND).map(Ok));
            let deadline = started + 10 * SECOND;
            StepRunner { queues: &queues, owners: caller(1, "a"), deadline }.run(work).await
        };
        assert_eq!(tokio::join!(request(), request(), request()), (Ok(()), Ok(()), Ok(())));
        assert_eq!(started.elapsed(), SECOND);
    }
}
