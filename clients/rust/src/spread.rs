//! Chooses the node for each attempt of a cryptographic operation, if the client spreads them.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// The shortest time for which a node is avoided after a failed attempt.
const AVOIDANCE_MIN: Duration = Duration::from_secs(2);
/// After an attempt, a node ranks behind the others for this multiple of the attempt's duration.
const DELAY_FACTOR: u32 = 4;

/// The load and health of each node, which a client shares with its clones.
pub(crate) struct LoadBalancer {
    nodes: Mutex<Vec<NodeLoad>>,
}

#[derive(Clone, Copy)]
struct NodeLoad {
    in_flight: usize,
    has_failed: bool,
    /// When a failed node may be tried again. Among equally busy nodes the earliest is chosen, so
    /// that even a single caller sends less to a slow node.
    due_at: Instant,
}

/// An attempt in flight. It counts as failed if it is dropped, because a caller with a short
/// timeout of its own cancels every attempt on a hanging node.
pub(crate) struct ActiveAttempt<'a> {
    balancer: &'a LoadBalancer,
    pub(crate) node: usize,
    is_healthy: bool,
    started_at: Instant,
}

impl LoadBalancer {
    pub(crate) fn new(nodes: usize) -> Self {
        let idle = NodeLoad { in_flight: 0, has_failed: false, due_at: Instant::now() };
        Self { nodes: Mutex::new(vec![idle; nodes]) }
    }

    /// Begins an attempt on the best of `candidates`. Returns `None` if there are none.
    pub(crate) fn begin(&self, candidates: &[usize]) -> Option<ActiveAttempt<'_>> {
        let now = Instant::now();
        let mut nodes = self.nodes();
        let node = candidates.iter().copied().min_by_key(|&node| {
            let NodeLoad { in_flight, has_failed, due_at } = nodes[node];
            // Only one request at a time finds out whether a failed node has recovered.
            let is_avoided = has_failed && (now < due_at || in_flight > 0);
            (is_avoided, if is_avoided { 0 } else { in_flight }, due_at)
        })?;
        nodes[node].in_flight += 1;
        Some(ActiveAttempt { balancer: self, node, is_healthy: false, started_at: now })
    }

    fn nodes(&self) -> MutexGuard<'_, Vec<NodeLoad>> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ActiveAttempt<'_> {
    pub(crate) fn finish(mut self, is_healthy: bool) {
        self.is_healthy = is_healthy;
        drop(self);
    }
}

impl Drop for ActiveAttempt<'_> {
    fn drop(&mut self) {
        let avoidance = if self.is_healthy { Duration::ZERO } else { AVOIDANCE_MIN };
        let due_at = Instant::now() + avoidance + self.started_at.elapsed() * DELAY_FACTOR;
        let mut nodes = self.balancer.nodes();
        let load = &mut nodes[self.node];
        *load = NodeLoad { in_flight: load.in_flight - 1, has_failed: !self.is_healthy, due_at };
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const NODES: [usize; 2] = [0, 1];

    #[tokio::test(start_paused = true)]
    async fn a_single_caller_sends_less_to_a_slow_node() {
        let balancer = LoadBalancer::new(NODES.len());
        let mut counts = [0; 2];
        for _ in 0..100 {
            let attempt = balancer.begin(&NODES).unwrap();
            counts[attempt.node] += 1;
            advance(Duration::from_millis([10, 1][attempt.node])).await;
            attempt.finish(true);
        }
        assert!((2..10).contains(&counts[0]), "{counts:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn one_request_tries_a_failed_node_again_after_a_while() {
        let balancer = LoadBalancer::new(NODES.len());
        let begin = || [(); 3].map(|()| balancer.begin(&NODES).unwrap());
        let nodes = |attempts: &[ActiveAttempt<'_>]| -> Vec<usize> {
            attempts.iter().map(|attempt| attempt.node).collect()
        };
        drop(balancer.begin(&NODES));
        let while_avoided = begin();
        assert_eq!(nodes(&while_avoided), [1, 1, 1]);

        advance(AVOIDANCE_MIN).await;
        let when_due = begin();
        assert_eq!(nodes(&when_due), [0, 1, 1]);

        let [probe, _second, _third] = when_due;
        probe.finish(true);
        let after_recovery = begin();
        assert_eq!(nodes(&after_recovery), [0, 0, 0]);
    }
}
