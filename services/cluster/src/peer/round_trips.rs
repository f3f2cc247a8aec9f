//! Measures the round-trip time from the leader to each member.
//!
//! Raft timeouts that are too short for the network cause spurious leader changes. That is hard to
//! diagnose, so this module raises a warning.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use model_types::NodeId;

use crate::metrics::MEMBER_ROUND_TRIP;
use crate::peer::client::Messenger;
use crate::status::condition::{Setting, Warnings};
use crate::status::poller::NodeView;

/// The reported round-trip time is the minimum of this many samples, which filters out delays on a
/// busy machine.
const KEPT: usize = 6;
const LIMIT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct RoundTrips {
    messenger: Messenger,
    warnings: Warnings,
    /// The longest round-trip time that the election timeouts tolerate.
    fitting: Duration,
    measured: BTreeMap<NodeId, VecDeque<Duration>>,
}

impl RoundTrips {
    pub(crate) fn new(messenger: Messenger, warnings: Warnings, fitting: Duration) -> Self {
        Self { messenger, warnings, fitting, measured: BTreeMap::new() }
    }

    pub(crate) async fn look(&mut self, members: &[NodeView]) {
        for (node, took) in self.messenger.round_trips(LIMIT).await {
            let measured = self.measured.entry(node).or_default();
            measured.push_back(took);
            if measured.len() > KEPT {
                measured.pop_front();
            }
        }
        self.measured.retain(|node, _| members.iter().any(|member| member.node == *node));
        let least = members.iter().filter_map(|member| {
            let measured = self.measured.get(&member.node)?;
            // Warn only with a full set of samples, since the first few may include connection
            // setup.
            Some((&member.name, *measured.iter().min()?, measured.len() == KEPT))
        });
        let mut far = None;
        for (name, least, is_sure) in least {
            MEMBER_ROUND_TRIP.of(&[name]).set(least.as_secs_f64());
            if is_sure && least > self.fitting {
                far = far.max(Some((least, name)));
            }
        }
        let told = far.map_or(Ok(()), |(least, name)| {
            Err(format!(
                "a round trip to {name} takes about {} ms: increase heartbeat, election_min and \
                 election_max on every node",
                least.as_millis() / 10 * 10
            ))
        });
        self.warnings.tell(Setting::Raft, told);
    }

    /// Clears the samples and the warning when this node is no longer the leader.
    pub(crate) fn end(&mut self) {
        self.measured.clear();
        self.warnings.tell(Setting::Raft, Ok::<_, String>(()));
    }
}
