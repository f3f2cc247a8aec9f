//! Measures the round-trip time from the leader to each member.
//!
//! Raft timeouts that are too short for the network cause spurious leader changes. That is hard to
//! diagnose, so this module raises a warning.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use model_types::NodeId;

use crate::metrics::MEMBER_ROUND_TRIP;
use crate::peer::client::PeerClient;
use crate::status::condition::{WarningKind, Warnings};
use crate::status::poller::NodeView;

/// The reported round-trip time is the minimum of this many samples, which filters out delays on a
/// busy machine.
const SAMPLE_COUNT: usize = 6;
const RPC_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct RoundTripMonitor {
    peer_client: PeerClient,
    warnings: Warnings,
    /// The longest round-trip time that the election timeouts tolerate.
    max_round_trip: Duration,
    measured: BTreeMap<NodeId, VecDeque<Duration>>,
}

impl RoundTripMonitor {
    pub(crate) fn new(
        peer_client: PeerClient,
        warnings: Warnings,
        max_round_trip: Duration,
    ) -> Self {
        Self { peer_client, warnings, max_round_trip, measured: BTreeMap::new() }
    }

    pub(crate) async fn measure(&mut self, members: &[NodeView]) {
        for (node, elapsed) in self.peer_client.round_trips(RPC_TIMEOUT).await {
            let measured = self.measured.entry(node).or_default();
            measured.push_back(elapsed);
            if measured.len() > SAMPLE_COUNT {
                measured.pop_front();
            }
        }
        self.measured.retain(|node, _| members.iter().any(|member| member.node == *node));
        let minimum = members.iter().filter_map(|member| {
            let measured = self.measured.get(&member.node)?;
            // Warn only with a full set of samples, since the first few may include connection
            // setup. A standby takes no part in elections, so it may be far away.
            let may_warn = measured.len() == SAMPLE_COUNT && member.votes;
            Some((&member.name, *measured.iter().min()?, may_warn))
        });
        let mut slowest = None;
        for (name, minimum, may_warn) in minimum {
            MEMBER_ROUND_TRIP.of(&[name]).set(minimum.as_secs_f64());
            if may_warn && minimum > self.max_round_trip {
                slowest = slowest.max(Some((minimum, name)));
            }
        }
        let result = slowest.map_or(Ok(()), |(minimum, name)| {
            Err(format!(
                "a round trip to {name} takes about {} ms: increase heartbeat, election_min and \
                 election_max on every node",
                minimum.as_millis() / 10 * 10
            ))
        });
        self.warnings.report(WarningKind::Raft, result);
    }

    /// Clears the samples and the warning when this node is no longer the leader.
    pub(crate) fn reset(&mut self) {
        self.measured.clear();
        self.warnings.report(WarningKind::Raft, Ok::<_, String>(()));
    }
}
