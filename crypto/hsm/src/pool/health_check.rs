//! The health check: an HSM call that skips to the front of the queue.

use std::sync::Arc;
use std::time::Duration;

use super::call;
use super::queue::Queue;
use crate::checked::CheckedSession;
use crate::error::HsmError;
use crate::fault::Fault;
use crate::kek::known_keys::KnownKeys;
use crate::keys::KekId;
use crate::metrics::Operation;
use crate::mismatches::MismatchTracker;

/// How long the health check waits for an answer.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct HealthCheck {
    queue: Arc<Queue>,
    known_keys: Arc<KnownKeys>,
    mismatches: Arc<MismatchTracker>,
    limit: Duration,
}

impl HealthCheck {
    pub(super) fn new(
        queue: Arc<Queue>,
        known_keys: Arc<KnownKeys>,
        mismatches: Arc<MismatchTracker>,
        deadline: Duration,
    ) -> Self {
        Self { queue, known_keys, mismatches, limit: deadline.min(CHECK_TIMEOUT) }
    }

    /// Checks that the HSM works by decrypting a known test ciphertext with the current KEK. If no
    /// test ciphertext is registered yet, it looks up the node's signing key instead. If the node
    /// has no keys either, it requests random bytes.
    pub(super) fn run(&self) -> Result<(), HsmError> {
        let known_keys = Arc::clone(&self.known_keys);
        let mismatches = Arc::clone(&self.mismatches);
        let submit = |job| self.queue.submit_first(job);
        call::blocking(Operation::Canary, self.limit, submit, move |session| {
            let mut checked = CheckedSession { session, known_keys: &known_keys };
            mismatches.retry(|| match (known_keys.monitored(), known_keys.node()) {
                (Some(kek), _) => check_kek(&mut checked, kek, &mismatches)
                    .map_err(|fault| checked.rule_out_outage(fault)),
                (None, Ok(node)) if checked.session.has_identity(&node)? => Ok(()),
                (None, Ok(_)) => Err(Fault::no_keys()),
                (None, Err(_)) => checked.session.random(16).map(drop),
            })
        })?;
        self.mismatches.check_not_suspended()
    }
}

fn check_kek(
    checked: &mut CheckedSession<'_>,
    kek: KekId,
    mismatches: &MismatchTracker,
) -> Result<(), Fault> {
    let refreshed = checked.session.refresh(kek);
    refreshed.map_err(|fault| checked.known_keys.diagnose(checked.session, kek, fault))?;
    checked.check_canary(kek)?;
    if mismatches.is_suspected() || mismatches.is_self_test_due() {
        checked.self_test(kek)?;
        mismatches.self_test_passed();
    }
    Ok(())
}
