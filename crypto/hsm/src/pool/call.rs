//! Submits an HSM call and waits for its result.
//!
//! The wait times out even if the worker is still busy. This module also records the metrics for
//! every call.

use std::sync::mpsc;
use std::time::{Duration, Instant};

use telemetry::stages::{self, Stage};
use tokio::sync::oneshot;

use super::job::Job;
use crate::contract::Session;
use crate::error::HsmError;
use crate::fault::Fault;
use crate::metrics::{OPERATION_SECONDS, OPERATIONS, Operation, Outcome};

pub(super) async fn asynchronous<T: Send + 'static>(
    operation: Operation,
    timeout: Duration,
    submit: impl FnOnce(Job) -> Result<(), HsmError>,
    attempt: impl FnMut(&mut dyn Session) -> Result<T, Fault> + Send + 'static,
) -> Result<T, HsmError> {
    let _stage = stages::enter(Stage::Hsm);
    let started = Instant::now();
    let (sender, receiver) = oneshot::channel();
    let job = Job::new(started + timeout, attempt, move |result| {
        let _ = sender.send(result);
    });
    let result = match submit(job) {
        Err(error) => Err(error),
        Ok(()) => match tokio::time::timeout(timeout, receiver).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => Err(HsmError::Closed),
            Err(_) => Err(HsmError::Deadline(timeout)),
        },
    };
    record(operation, started, result.as_ref().err());
    result
}

pub(super) fn blocking<T: Send + 'static>(
    operation: Operation,
    timeout: Duration,
    submit: impl FnOnce(Job) -> Result<(), HsmError>,
    attempt: impl FnMut(&mut dyn Session) -> Result<T, Fault> + Send + 'static,
) -> Result<T, HsmError> {
    let started = Instant::now();
    let (sender, receiver) = mpsc::sync_channel(1);
    let job = Job::new(started + timeout, attempt, move |result| {
        let _ = sender.send(result);
    });
    let result = submit(job).and_then(|()| match receiver.recv_timeout(timeout) {
        Ok(result) => result,
        Err(mpsc::RecvTimeoutError::Timeout) => Err(HsmError::Deadline(timeout)),
        Err(mpsc::RecvTimeoutError::Disconnected) => Err(HsmError::Closed),
    });
    record(operation, started, result.as_ref().err());
    result
}

fn record(operation: Operation, started: Instant, error: Option<&HsmError>) {
    let outcome = error.map_or(Outcome::Ok, HsmError::outcome);
    OPERATIONS[(operation, outcome)].inc();
    OPERATION_SECONDS[operation].record(started.elapsed());
}
