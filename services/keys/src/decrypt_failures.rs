//! Limits failed decryptions in raw cipher modes, which slows down padding oracle attacks on CBC.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use model::Principal;
use model_types::{KeyId, Time};
use pipeline::Error;

const FAILURES_PER_MINUTE: u32 = 100;

/// This node's count of failures in the current minute, by caller and key.
#[derive(Debug, Default)]
pub(crate) struct DecryptFailures(Mutex<Window>);

#[derive(Debug, Default)]
struct Window {
    minute: u64,
    failures: HashMap<(Principal, KeyId), u32>,
}

impl DecryptFailures {
    /// Fails if the caller has reached the limit for this key.
    pub(crate) fn check(
        &self,
        caller_and_key: &(Principal, KeyId),
        now: Time,
    ) -> Result<(), Error> {
        if self.window(now).failures.get(caller_and_key) < Some(&FAILURES_PER_MINUTE) {
            return Ok(());
        }
        let message = format!(
            "{FAILURES_PER_MINUTE} decryptions with this key failed within a minute: wait and retry"
        );
        Err(Error::RateLimited(message.into()))
    }

    pub(crate) fn count(&self, caller_and_key: (Principal, KeyId), now: Time) {
        *self.window(now).failures.entry(caller_and_key).or_default() += 1;
    }

    fn window(&self, now: Time) -> MutexGuard<'_, Window> {
        let mut window = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let minute = now.0 / 60_000;
        if window.minute != minute {
            *window = Window { minute, ..Window::default() };
        }
        window
    }
}
