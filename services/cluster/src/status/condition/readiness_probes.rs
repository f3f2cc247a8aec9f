//! Tracks readiness probes from load balancers and orchestrators.
//!
//! A node that is shutting down keeps serving until they have seen that it is not ready. If nothing
//! probes the node, it does not wait.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// If no readiness probe arrives for this long, the node assumes that no load balancer is watching
/// it.
const PROBE_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of consecutive failed probes after which a load balancer is assumed to drop the node.
/// The change takes `PROPAGATION_DELAY` to propagate.
const FAILURE_THRESHOLD: u32 = 2;
const PROPAGATION_DELAY: Duration = Duration::from_secs(1);

/// Estimates from readiness probes whether load balancers still route requests to this node.
#[derive(Debug, Default)]
pub struct ReadinessProbes(Mutex<ProbeHistory>);

#[derive(Clone, Copy, Debug, Default)]
struct ProbeHistory {
    last: Option<Instant>,
    failures: u32,
    /// When the number of consecutive failed probes reached the threshold.
    threshold_reached_at: Option<Instant>,
}

impl ReadinessProbes {
    /// Records the result of a readiness probe.
    pub fn record(&self, is_ready: bool) {
        let now = Instant::now();
        let mut history = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        history.last = Some(now);
        if is_ready {
            (history.failures, history.threshold_reached_at) = (0, None);
        } else {
            history.failures += 1;
            if history.failures == FAILURE_THRESHOLD {
                history.threshold_reached_at = Some(now);
            }
        }
    }

    /// Returns whether load balancers appear to have stopped routing requests to this node.
    pub fn is_out_of_rotation(&self) -> bool {
        let history = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        history.last.is_none_or(|at| at.elapsed() > PROBE_IDLE_TIMEOUT)
            || history.threshold_reached_at.is_some_and(|at| at.elapsed() >= PROPAGATION_DELAY)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn node_is_out_of_rotation_after_failed_probes_or_without_probes() {
        let readiness_probes = ReadinessProbes::default();
        assert!(readiness_probes.is_out_of_rotation(), "no probes have arrived");
        readiness_probes.record(true);
        assert!(!readiness_probes.is_out_of_rotation());
        readiness_probes.record(false);
        advance(PROPAGATION_DELAY).await;
        assert!(!readiness_probes.is_out_of_rotation(), "one failure is below the threshold");
        readiness_probes.record(false);
        assert!(!readiness_probes.is_out_of_rotation(), "the change has not propagated yet");
        advance(PROPAGATION_DELAY).await;
        assert!(readiness_probes.is_out_of_rotation());
        readiness_probes.record(false);
        assert!(readiness_probes.is_out_of_rotation(), "further failures change nothing");
        readiness_probes.record(true);
        assert!(!readiness_probes.is_out_of_rotation(), "a successful probe restores routing");
        advance(PROBE_IDLE_TIMEOUT + PROPAGATION_DELAY).await;
        assert!(readiness_probes.is_out_of_rotation(), "the probes have stopped");
    }
}
