//! Decides, without I/O, when and to which node a client sends its next request.

use std::time::Duration;

use tokio::time::Instant;

/// How far a client may be behind its schedule. This limits the burst that follows an outage.
const BACKLOG_MAX: Duration = Duration::from_millis(500);
/// How long a client stays with the node that it failed over to.
const FAILOVER_PERIOD: Duration = Duration::from_secs(1);

/// Returns when the next request is due, given when the previous one was due.
pub(super) fn next_due(previous: Instant, interval: Duration, now: Instant) -> Instant {
    (previous + interval).max(now.checked_sub(BACKLOG_MAX).unwrap_or(now))
}

/// Keeps a client returning to its own nodes, so that isolated and resumed nodes get requests.
#[derive(Debug)]
pub(super) struct NodeAffinity {
    /// More than one if there are fewer clients than nodes.
    own_nodes: Vec<usize>,
    failover: Option<(usize, Instant)>,
}

impl NodeAffinity {
    pub(super) fn new(client: usize, clients: usize, nodes: usize) -> Self {
        Self { own_nodes: (client % nodes..nodes).step_by(clients).collect(), failover: None }
    }

    pub(super) fn next_node(&mut self, now: Instant) -> usize {
        self.own_nodes.rotate_left(1);
        self.failover.filter(|(_, until)| now < *until).map_or(self.own_nodes[0], |(node, _)| node)
    }

    pub(super) fn fail_over(&mut self, node: usize, now: Instant) {
        self.failover = Some((node, now + FAILOVER_PERIOD));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_late_client_catches_up_only_partly() {
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        for (now, due) in [(3, 10), (400, 10), (8_000, 7_500)] {
            assert_eq!(next_due(start, Duration::from_millis(10), at(now)), at(due));
        }
    }

    #[test]
    fn every_node_gets_requests_again_after_a_failover() {
        let now = Instant::now();
        for clients in 1..8 {
            let mut reached = BTreeSet::new();
            for client in 0..clients {
                let mut affinity = NodeAffinity::new(client, clients, 5);
                affinity.fail_over(2, now);
                assert_eq!(affinity.next_node(now), 2);
                reached.extend((0..5).map(|_| affinity.next_node(now + FAILOVER_PERIOD)));
            }
            assert_eq!(reached, (0..5).collect(), "{clients} clients");
        }
    }
}
