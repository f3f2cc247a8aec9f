//! The bounded queue of calls that wait for a worker.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

use super::job::Job;
use crate::error::HsmError;
use crate::lock::lock;

pub(super) struct Queue {
    capacity: usize,
    state: Mutex<State>,
    /// Wakes worker threads when a job is queued or the queue is closed.
    changed: Condvar,
    /// Wakes the pool's supervisor thread when the queue is closed.
    closed: Condvar,
}

#[derive(Default)]
struct State {
    jobs: VecDeque<Job>,
    closed: bool,
}

impl Queue {
    pub(super) fn new(capacity: usize) -> Self {
        Self {
            capacity: capacity.max(1),
            state: Mutex::default(),
            changed: Condvar::new(),
            closed: Condvar::new(),
        }
    }

    pub(super) fn submit(&self, job: Job) -> Result<(), HsmError> {
        let mut state = lock(&self.state);
        if state.closed {
            return Err(HsmError::Closed);
        }
        if state.jobs.len() >= self.capacity {
            return Err(HsmError::Busy);
        }
        state.jobs.push_back(job);
        drop(state);
        self.changed.notify_one();
        Ok(())
    }

    /// Adds a job to the front of the queue, even if the queue is full.
    pub(super) fn submit_first(&self, job: Job) -> Result<(), HsmError> {
        let mut state = lock(&self.state);
        if state.closed {
            return Err(HsmError::Closed);
        }
        state.jobs.push_front(job);
        drop(state);
        self.changed.notify_one();
        Ok(())
    }

    /// Waits for a job. `None` means that the queue is closed.
    pub(super) fn next(&self) -> Option<Job> {
        let mut state = lock(&self.state);
        loop {
            if state.closed {
                return None;
            }
            if let Some(job) = state.jobs.pop_front() {
                return Some(job);
            }
            state = self.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }

    /// Waits until the queue is closed, but no longer than `timeout`. Returns whether it is closed.
    pub(super) fn wait_closed(&self, timeout: Duration) -> bool {
        let state = lock(&self.state);
        let waited = self.closed.wait_timeout_while(state, timeout, |state| !state.closed);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        state.closed
    }

    /// Rejects new jobs and fails the queued ones with [`HsmError::Closed`].
    pub(super) fn close(&self) {
        let waiting = {
            let mut state = lock(&self.state);
            state.closed = true;
            std::mem::take(&mut state.jobs)
        };
        self.changed.notify_all();
        self.closed.notify_all();
        for job in waiting {
            job.reject();
        }
    }
}
