//! The worker pool: it runs calls to the token on threads of their own, each call with a deadline.
//!
//! A call into a PKCS#11 module can not be cancelled, so callers do not wait for the worker but for
//! their own deadline. A supervisor checks the health of the token and replaces stuck workers. What
//! a call does is defined in `slot.rs`, not here.

mod call;
mod health_check;
mod job;
mod queue;
mod size;
mod supervisor;
#[cfg(test)]
mod tests;
mod thread;
mod workers;

use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use crypto::wrapped::Suite;
use tokio::sync::watch;

use self::health_check::HealthCheck;
use self::queue::Queue;
use self::supervisor::Supervisor;
use self::workers::Workers;
use crate::config::Options;
use crate::contract::{Hsm, Session};
use crate::error::HsmError;
use crate::fault::Fault;
use crate::health::Health;
use crate::info::Info;
use crate::known_keys::KnownKeys;
use crate::lock::lock;
use crate::metrics::{HEALTHY, Operation};

/// Stops when it is dropped; the threads do not keep it alive.
pub(crate) struct Pool {
    hsm: Arc<dyn Hsm>,
    deadline: Duration,
    queue: Arc<Queue>,
    health: watch::Sender<Health>,
    supervisor: Mutex<Option<JoinHandle<()>>>,
}

impl Pool {
    pub(crate) fn start(hsm: Arc<dyn Hsm>, known_keys: Arc<KnownKeys>, options: Options) -> Self {
        let queue = Arc::new(Queue::new(options.queue));
        let workers = Workers::start(&hsm, &queue, options.workers.max(1));
        let health = watch::Sender::new(Health::Healthy);
        HEALTHY.set(true);
        let supervisor = Supervisor {
            hsm: Arc::clone(&hsm),
            queue: Arc::clone(&queue),
            deadline: options.deadline,
            workers,
            check: HealthCheck::new(Arc::clone(&queue), known_keys, options.deadline),
            health: health.clone(),
        };
        let supervisor = Mutex::new(thread::spawn("hsm-health", move || supervisor.run()));
        Self { hsm, deadline: options.deadline, queue, health, supervisor }
    }

    pub(crate) fn info(&self) -> Info {
        self.hsm.info()
    }

    pub(crate) fn suite(&self) -> Suite {
        self.hsm.suite()
    }

    /// Blocks until the token has answered.
    pub(crate) fn retry_pin(&self) -> Result<(), HsmError> {
        self.hsm.retry_pin().map_err(Fault::into_error)
    }

    pub(crate) fn deadline(&self) -> Duration {
        self.deadline
    }

    pub(crate) fn health(&self) -> watch::Receiver<Health> {
        self.health.subscribe()
    }

    pub(crate) async fn call<T: Send + 'static>(
        &self,
        operation: Operation,
        limit: Duration,
        attempt: impl FnMut(&mut dyn Session) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, HsmError> {
        call::asynchronous(operation, limit, |job| self.queue.submit(job), attempt).await
    }

    pub(crate) fn call_blocking<T: Send + 'static>(
        &self,
        operation: Operation,
        limit: Duration,
        attempt: impl FnMut(&mut dyn Session) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, HsmError> {
        call::blocking(operation, limit, |job| self.queue.submit(job), attempt)
    }

    /// Refuses new calls and lets the threads end; the last one releases the token.
    pub(crate) fn stop(&self) {
        self.queue.close();
    }

    /// Waits until the token is released.
    pub(crate) fn join(&self) {
        let supervisor = lock(&self.supervisor).take();
        if let Some(supervisor) = supervisor {
            let _ = supervisor.join();
        }
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.stop();
    }
}
