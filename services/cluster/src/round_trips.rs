//! How long a message takes to each member and back, as the leader measures it.
//!
//! Heartbeats and elections have to fit the network. Where they do not, leaders change without a reason, and
//! nobody would look for it in the distance between two sites.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use model_types::NodeId;

use crate::condition::{Setting, Warnings};
use crate::messenger::Messenger;
use crate::metrics::MEMBER_ROUND_TRIP;
use crate::surveyor::NodeView;

/// The least of so many is shown: a busy machine answers late now and then.
const KEPT: usize = 6;
const LIMIT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct RoundTrips {
    messenger: Messenger,
    warnings: Warnings,
    /// The longest that the times of elections fit.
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
            // The first few may have waited for a connection.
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
                "a message to {name} and back takes about {} ms: make heartbeat, election_min and election_max \
                 longer, on every node",
                least.as_millis() / 10 * 10
            ))
        });
        self.warnings.tell(Setting::Raft, told);
    }

    /// Another node leads, and measures.
    pub(crate) fn end(&mut self) {
        self.measured.clear();
        self.warnings.tell(Setting::Raft, Ok::<_, String>(()));
    }
}
