//! An HSM call that is queued for a worker thread.

use std::time::Instant;

use crate::contract::Session;
use crate::error::HsmError;
use crate::fault::Fault;
use crate::pool::worker::Worker;

pub(super) struct Job {
    deadline: Instant,
    run: JobFn,
}

/// Runs the call on a worker, or fails it with [`HsmError::Closed`] if given `None`.
type JobFn = Box<dyn FnOnce(Option<&mut Worker>) + Send>;

impl Job {
    pub(super) fn new<T>(
        deadline: Instant,
        mut attempt: impl FnMut(&mut dyn Session) -> Result<T, Fault> + Send + 'static,
        reply: impl FnOnce(Result<T, HsmError>) + Send + 'static,
    ) -> Self {
        let run = Box::new(move |worker: Option<&mut Worker>| {
            reply(match worker {
                Some(worker) => worker.run(deadline, &mut attempt),
                None => Err(HsmError::Closed),
            });
        });
        Self { deadline, run }
    }

    pub(super) fn deadline(&self) -> Instant {
        self.deadline
    }

    pub(super) fn run(self, worker: &mut Worker) {
        (self.run)(Some(worker));
    }

    /// Fails the call with [`HsmError::Closed`] without running it.
    pub(super) fn reject(self) {
        (self.run)(None);
    }
}
