//! The health check: an HSM call that skips to the front of the queue.

use std::sync::Arc;
use std::time::Duration;

use super::call;
use super::queue::Queue;
use crate::error::HsmError;
use crate::fault::Fault;
use crate::kek::canary;
use crate::kek::known_keys::KnownKeys;
use crate::metrics::Operation;

/// How long the health check waits for an answer.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct HealthCheck {
    queue: Arc<Queue>,
    known_keys: Arc<KnownKeys>,
    limit: Duration,
}

impl HealthCheck {
    pub(super) fn new(queue: Arc<Queue>, known_keys: Arc<KnownKeys>, deadline: Duration) -> Self {
        Self { queue, known_keys, limit: deadline.min(CHECK_TIMEOUT) }
    }

    /// Checks that the HSM works by decrypting a known test ciphertext with the current KEK. If no
    /// test ciphertext is registered yet, it looks up the node's signing key instead. If the node
    /// has no keys either, it requests random bytes.
    pub(super) fn run(&self) -> Result<(), HsmError> {
        let canary = self.known_keys.last_canary();
        let node = self.known_keys.node().ok();
        let known_keys = Arc::clone(&self.known_keys);
        let submit = |job| self.queue.submit_first(job);
        call::blocking(Operation::Canary, self.limit, submit, move |session| {
            match (&canary, &node) {
                (Some((kek, canary)), _) => {
                    let refreshed = session.refresh(*kek);
                    match refreshed.and_then(|()| canary::verify_kek(session, *kek, Some(canary))) {
                        Ok(true) => Ok(()),
                        Ok(false) => {
                            Err(Fault::Device("the KEK does not decrypt its canary".to_owned()))
                        }
                        Err(fault) => Err(known_keys.diagnose(session, *kek, fault)),
                    }
                }
                (None, Some(node)) if session.has_identity(node)? => Ok(()),
                (None, Some(_)) => Err(Fault::no_keys()),
                (None, None) => session.random(16).map(drop),
            }
        })
    }
}
