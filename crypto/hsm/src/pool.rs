//! The worker pool, which runs HSM calls on dedicated threads with a deadline each.
//!
//! A PKCS#11 call cannot be cancelled, so a caller stops waiting at its deadline even if the worker
//! is still busy. A supervisor checks the token's health and replaces stuck workers. The calls
//! themselves are defined in `slot.rs`.

mod call;
mod health_check;
mod job;
mod queue;
mod size;
mod supervisor;
#[cfg(test)]
mod tests;
mod thread;
pub(crate) mod worker;
mod workers;

use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use crypto::wrapped::WrapSuite;
use tokio::sync::watch;

use self::health_check::HealthCheck;
use self::queue::Queue;
use self::supervisor::Supervisor;
use self::workers::Workers;
use crate::config::PoolOptions;
use crate::contract::{Hsm, Session};
use crate::error::HsmError;
use crate::fault::Fault;
use crate::health::SlotHealth;
use crate::info::SlotInfo;
use crate::kek::known_keys::KnownKeys;
use crate::lock::lock;
use crate::metrics::{HEALTHY, Operation};
use crate::mismatches::MismatchTracker;

/// The pool of HSM worker threads. Dropping it stops them.
pub(crate) struct WorkerPool {
    hsm: Arc<dyn Hsm>,
    deadline: Duration,
    queue: Arc<Queue>,
    health: watch::Sender<SlotHealth>,
    supervisor: Mutex<Option<JoinHandle<()>>>,
}

impl WorkerPool {
    pub(crate) fn start(
        hsm: Arc<dyn Hsm>,
        known_keys: Arc<KnownKeys>,
        mismatches: Arc<MismatchTracker>,
        options: PoolOptions,
    ) -> Self {
        let queue = Arc::new(Queue::new(options.queue));
        let workers = Workers::start(&hsm, &queue, options.workers.max(1));
        let health = watch::Sender::new(SlotHealth::Healthy);
        HEALTHY.set(true);
        let supervisor = Supervisor {
            hsm: Arc::clone(&hsm),
            queue: Arc::clone(&queue),
            deadline: options.deadline,
            workers,
            check: HealthCheck::new(Arc::clone(&queue), known_keys, mismatches, options.deadline),
            health: health.clone(),
        };
        let supervisor = Mutex::new(thread::spawn("hsm-health", move || supervisor.run()));
        Self { hsm, deadline: options.deadline, queue, health, supervisor }
    }

    pub(crate) fn info(&self) -> SlotInfo {
        self.hsm.info()
    }

    pub(crate) fn suite(&self) -> WrapSuite {
        self.hsm.suite()
    }

    /// Retries a rejected PIN, blocking until the token responds.
    pub(crate) fn retry_pin(&self) -> Result<(), HsmError> {
        self.hsm.retry_pin().map_err(Fault::into_error)
    }

    pub(crate) fn deadline(&self) -> Duration {
        self.deadline
    }

    pub(crate) fn health(&self) -> watch::Receiver<SlotHealth> {
        self.health.subscribe()
    }

    pub(crate) async fn call<T: Send + 'static>(
        &self,
        operation: Operation,
        timeout: Duration,
        attempt: impl FnMut(&mut dyn Session) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, HsmError> {
        call::asynchronous(operation, timeout, |job| self.queue.submit(job), attempt).await
    }

    pub(crate) fn call_blocking<T: Send + 'static>(
        &self,
        operation: Operation,
        timeout: Duration,
        attempt: impl FnMut(&mut dyn Session) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, HsmError> {
        call::blocking(operation, timeout, |job| self.queue.submit(job), attempt)
    }

    /// Rejects new calls and tells the threads to exit. The last thread releases the token.
    pub(crate) fn stop(&self) {
        self.queue.close();
    }

    /// Waits until the pool's threads have exited and closed the HSM token.
    pub(crate) fn join(&self) {
        let supervisor = lock(&self.supervisor).take();
        if let Some(supervisor) = supervisor {
            let _ = supervisor.join();
        }
    }
}

impl Drop for WorkerPool {
    fn drop(&mut self) {
        self.stop();
    }
}
