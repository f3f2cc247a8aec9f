//! Starts the HSM worker threads, replaces stuck ones, and joins them at shutdown.
//!
//! A worker whose HSM call outlasts its deadline is abandoned and replaced, and exits when the call
//! returns. If too many workers are stuck, the HSM is reported as unhealthy until their calls
//! return.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::queue::Queue;
use super::size::PoolSize;
use super::thread;
use crate::contract::Hsm;
use crate::lock::lock;
use crate::pool::worker::Worker;

/// The limit on stuck worker threads, as a multiple of the configured pool size.
pub(super) const STUCK_FACTOR: usize = 3;

pub(super) struct Workers {
    hsm: Arc<dyn Hsm>,
    queue: Arc<Queue>,
    size: Arc<PoolSize>,
    threads: Vec<(Arc<WorkerState>, JoinHandle<()>)>,
}

/// The state that a worker thread shares with the supervisor.
#[derive(Default)]
struct WorkerState {
    /// The deadline of the worker's current call, if any.
    busy_until: Mutex<Option<Instant>>,
    abandoned: AtomicBool,
}

impl Workers {
    pub(super) fn start(hsm: &Arc<dyn Hsm>, queue: &Arc<Queue>, count: usize) -> Self {
        let mut workers = Self {
            hsm: Arc::clone(hsm),
            queue: Arc::clone(queue),
            size: Arc::new(PoolSize::new(count)),
            threads: Vec::new(),
        };
        for _ in 0..count {
            workers.spawn_worker();
        }
        workers
    }

    /// Replaces stuck workers. Returns an error message if the limit on stuck workers has been
    /// reached.
    pub(super) fn replace_stuck(&mut self) -> Option<String> {
        let target = self.size.target();
        self.threads.retain(|(_, thread)| !thread.is_finished());
        let now = Instant::now();
        for (state, _) in &self.threads {
            if lock(&state.busy_until).is_some_and(|deadline| deadline < now) {
                state.abandoned.store(true, Ordering::Release);
            }
        }
        let is_stuck = |state: &WorkerState| state.abandoned.load(Ordering::Acquire);
        let stuck = self.threads.iter().filter(|(state, _)| is_stuck(state)).count();
        let missing = target.saturating_sub(self.threads.len() - stuck);
        let cap = self.size.configured() * STUCK_FACTOR;
        for _ in 0..missing.min(cap.saturating_sub(stuck)) {
            tracing::info!(stuck, "starting another HSM worker");
            self.spawn_worker();
        }
        (stuck >= cap).then(|| format!("{stuck} calls never came back from the token"))
    }

    /// Waits up to `timeout` in total for all workers to exit. Returns whether they did.
    pub(super) fn join(self, timeout: Duration) -> bool {
        let until = Instant::now() + timeout;
        for (_, thread) in self.threads {
            while !thread.is_finished() && Instant::now() < until {
                std::thread::sleep(Duration::from_millis(1));
            }
            if !thread.is_finished() {
                return false;
            }
            let _ = thread.join();
        }
        true
    }

    fn spawn_worker(&mut self) {
        let state = Arc::new(WorkerState::default());
        let own = Arc::clone(&state);
        let hsm = Arc::clone(&self.hsm);
        let queue = Arc::clone(&self.queue);
        let size = Arc::clone(&self.size);
        let run = move || work(&mut Worker::new(hsm), &own, &queue, &size);
        if let Some(thread) = thread::spawn("hsm-worker", run) {
            self.threads.push((state, thread));
        }
    }
}

/// A worker thread's main loop. It runs queued HSM calls until the queue closes, the supervisor
/// replaces the worker as stuck, or the HSM refuses it a session.
fn work(worker: &mut Worker, state: &WorkerState, queue: &Queue, size: &PoolSize) {
    while let Some(job) = queue.next() {
        // Skip an expired job, because its caller has already timed out.
        if Instant::now() >= job.deadline() {
            continue;
        }
        *lock(&state.busy_until) = Some(job.deadline());
        if let Some(reason) = worker.session_limit_error()
            && size.reduce(&reason)
        {
            // Requeue the job for a worker that has a session.
            if let Err(refused) = queue.submit_first(job) {
                tracing::debug!(%refused, "cannot requeue the call of an exiting worker");
            }
            return;
        }
        crypto::stack::erase_after(|| job.run(worker));
        *lock(&state.busy_until) = None;
        if state.abandoned.load(Ordering::Acquire) {
            return;
        }
    }
}
