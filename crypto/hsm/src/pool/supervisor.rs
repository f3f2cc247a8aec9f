//! The HSM pool's supervisor thread. Every second it checks the HSM, replaces stuck worker threads
//! and publishes the HSM's health. At shutdown it closes the HSM token.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::health_check::HealthCheck;
use super::queue::Queue;
use super::workers::Workers;
use crate::contract::Hsm;
use crate::error::HsmError;
use crate::health::SlotHealth;
use crate::metrics::HEALTHY;

const INTERVAL: Duration = Duration::from_secs(1);
/// The HSM slot becomes unhealthy after this many consecutive health check timeouts. Any other
/// failure makes it unhealthy immediately.
const MAX_CONSECUTIVE_TIMEOUTS: u32 = 3;

pub(super) struct Supervisor {
    pub(super) hsm: Arc<dyn Hsm>,
    pub(super) queue: Arc<Queue>,
    pub(super) deadline: Duration,
    pub(super) workers: Workers,
    pub(super) check: HealthCheck,
    pub(super) health: watch::Sender<SlotHealth>,
}

impl Supervisor {
    pub(super) fn run(mut self) {
        let mut consecutive_timeouts = 0;
        while !self.queue.wait_closed(INTERVAL) {
            let checked = self.check.run();
            let stuck = self.workers.replace_stuck();
            consecutive_timeouts = if matches!(checked, Err(HsmError::Deadline(_))) {
                consecutive_timeouts + 1
            } else {
                0
            };
            if let Some(health) = next_health(checked, stuck, consecutive_timeouts) {
                self.publish(health);
            }
        }
        self.release();
    }

    fn publish(&self, health: SlotHealth) {
        self.health.send_if_modified(|current| {
            if *current == health {
                return false;
            }
            match &health {
                SlotHealth::Healthy => tracing::info!("the slot is healthy"),
                SlotHealth::Unhealthy(reason) => tracing::warn!(reason, "the slot is unhealthy"),
            }
            HEALTHY.set(health.is_healthy());
            *current = health;
            true
        });
    }

    /// Waits for the worker threads to exit, then closes the HSM token. If a worker is stuck in a
    /// PKCS#11 call, the token stays open, because finalizing the module during a call is unsafe.
    fn release(self) {
        if self.workers.join(self.deadline) {
            self.hsm.close();
        } else {
            tracing::warn!("a call never came back from the token; the module is left as it is");
        }
    }
}

/// Returns the new health after a check, or `None` to keep the current one.
fn next_health(
    checked: Result<(), HsmError>,
    stuck: Option<String>,
    consecutive_timeouts: u32,
) -> Option<SlotHealth> {
    match (checked, stuck) {
        (Err(HsmError::Closed), _) => None,
        (Ok(()), _) => Some(SlotHealth::Healthy),
        (Err(_), Some(stuck)) => Some(SlotHealth::Unhealthy(stuck)),
        (Err(HsmError::Deadline(_)), None) if consecutive_timeouts < MAX_CONSECUTIVE_TIMEOUTS => {
            None
        }
        (Err(error), None) => Some(SlotHealth::Unhealthy(error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_repeated_timeouts_make_the_slot_unhealthy() {
        let timed_out = || Err(HsmError::Deadline(INTERVAL));
        let unhealthy = |reason: &str| Some(SlotHealth::Unhealthy(reason.to_owned()));
        assert_eq!(next_health(Ok(()), None, 0), Some(SlotHealth::Healthy));
        assert_eq!(next_health(timed_out(), None, MAX_CONSECUTIVE_TIMEOUTS - 1), None);
        assert_eq!(
            next_health(timed_out(), None, MAX_CONSECUTIVE_TIMEOUTS),
            unhealthy("the token did not answer in 1s")
        );
        assert_eq!(
            next_health(timed_out(), Some("3 are stuck".to_owned()), 1),
            unhealthy("3 are stuck")
        );
        let failed = Err(HsmError::Device("CKR_DEVICE_ERROR".to_owned()));
        assert_eq!(next_health(failed, None, 0), unhealthy("the token fails: CKR_DEVICE_ERROR"));
        assert_eq!(next_health(Err(HsmError::Closed), None, 0), None);
    }
}
