//! Advances the replicated clock, which moves only when the leader commits a log entry.
//!
//! A `Tick` entry carries clock readings from a majority of voters. The state machine takes their
//! median, so one bad clock cannot skew the cluster's time. The leader ticks when it is elected,
//! every 20 seconds, when a scheduled key action is due, and when a proposal is rejected because
//! the replicated clock is far behind.
//!
//! The same readings reveal clock skew. A leader with a skewed clock hands over leadership.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{AcknowledgeEpoch, Reject, Tick, view};
use model_types::{KeyId, NodeId, Time, Version};
use pipeline::{ClockUpdate, Error};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::Leadership;
use crate::handles::Handles;
use crate::peer::client::PeerClient;
use crate::protocol::{MemberRequest, MemberResponse};
use crate::status::condition::{WarningKind, Warnings};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How soon to check again after scheduled key state changes, such as destructions, were applied.
/// It is shorter than the normal interval, because more changes may be due.
const BACKLOG_POLL_INTERVAL: Duration = Duration::from_millis(100);
const TICK_INTERVAL: Duration = Duration::from_secs(20);
const RPC_TIMEOUT: Duration = Duration::from_millis(500);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of scheduled key destructions to look up and log per tick.
const MAX_LOGGED_DESTRUCTIONS: usize = 100;

#[derive(Debug)]
pub(crate) struct LogClock {
    handles: Handles,
    peer_client: PeerClient,
    leadership: Leadership,
    warnings: Warnings,
}

impl LogClock {
    pub(crate) fn new(
        handles: Handles,
        peer_client: PeerClient,
        leadership: Leadership,
        warnings: Warnings,
    ) -> Self {
        Self { handles, peer_client, leadership, warnings }
    }

    pub(crate) async fn run(self) {
        let mut leader = self.handles.local.watch_leader();
        let mut ticked: Option<(u64, Instant)> = None;
        loop {
            let term = leader
                .borrow_and_update()
                .filter(|(_, node)| *node == self.handles.local.node_id());
            let mut pause = POLL_INTERVAL;
            if let Some((term, _)) = term {
                let fresh = ticked
                    .is_some_and(|(in_term, at)| in_term == term && at.elapsed() < TICK_INTERVAL);
                let due = self.destructions_due();
                let is_due = !due.is_empty() || self.has_transitions_due();
                if !fresh || is_due {
                    match self.tick(Instant::now() + COMMIT_TIMEOUT).await {
                        Ok(_) => {
                            ticked = Some((term, Instant::now()));
                            self.log_destroyed(due);
                            pause = if is_due { BACKLOG_POLL_INTERVAL } else { POLL_INTERVAL };
                        }
                        Err(error) => {
                            tracing::debug!(%error, "failed to advance the replicated clock");
                        }
                    }
                }
                if self.leadership.clocks.is_skewed(self.handles.local.node_id()) {
                    self.leadership.hand_over_for_clock_skew().await;
                }
            } else {
                self.leadership.clocks.clear();
                self.warnings.report(WarningKind::Clock, Ok::<_, String>(()));
            }
            tokio::select! {
                _ = leader.changed() => {}
                // A proposal was rejected because the replicated clock is far behind real time.
                () = self.handles.system.log_time().update_requested() => {
                    let outcome = self.tick(Instant::now() + COMMIT_TIMEOUT).await;
                    self.handles.system.log_time().report(outcome);
                }
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    /// Advances the replicated clock to the median of the voters' clocks.
    async fn tick(&self, deadline: Instant) -> Result<ClockUpdate, Error> {
        let readings = self.readings().await?;
        self.check_skew(&readings);
        match self.handles.system.propose_once(Tick { readings }, deadline).await? {
            // An uninitialized cluster has no replicated clock to advance.
            Ok(()) | Err(Reject::Uninitialised) => Ok(ClockUpdate::Current),
            Err(Reject::ClockUnwitnessed) => self.advance_with_noop(deadline).await,
            Err(reject) => Err(reject.into()),
        }
    }

    /// Commits a no-op when too few voters report their clocks. Any log entry advances the
    /// replicated clock by up to a minute, which keeps it from lagging so far that proposals are
    /// rejected.
    async fn advance_with_noop(&self, deadline: Instant) -> Result<ClockUpdate, Error> {
        let epoch = self.handles.local.read(|view| pipeline::active_epoch(view))?.epoch;
        let change = AcknowledgeEpoch { epoch, node: self.handles.local.node_id() };
        match self.handles.system.propose_once(change, deadline).await? {
            Ok(_) => Ok(ClockUpdate::Current),
            Err(Reject::ClockAhead { .. }) => Ok(ClockUpdate::Behind),
            Err(reject) => Err(reject.into()),
        }
    }

    /// Reads the clocks of all voters that respond.
    async fn readings(&self) -> Result<BTreeMap<NodeId, Time>, Error> {
        let members = self.handles.local.read(|view| view::members(view))?;
        let mut requests = JoinSet::new();
        for member in members {
            if member.has_vote() && member.node != self.handles.local.node_id() {
                let peer_client = self.peer_client.clone();
                requests.spawn(async move {
                    (
                        member.node,
                        peer_client.call(member.node, &MemberRequest::Clock, RPC_TIMEOUT).await,
                    )
                });
            }
        }
        let mut readings =
            BTreeMap::from([(self.handles.local.node_id(), self.handles.local.now())]);
        while let Some(response) = requests.join_next().await {
            if let Ok((node, Ok(MemberResponse::Clock(time)))) = response {
                readings.insert(node, time);
            }
        }
        Ok(readings)
    }

    fn check_skew(&self, readings: &BTreeMap<NodeId, Time>) {
        let skewed = self.leadership.clocks.compare(readings);
        let name = |node: &NodeId| {
            let member = self.handles.local.read(|view| view::member(view, *node)).ok().flatten();
            member.map_or_else(|| format!("node {node}"), |member| member.name)
        };
        let warning = skewed.iter().map(|(node, ahead)| {
            let seconds = ahead.unsigned_abs() / 1000;
            let direction = if *ahead > 0 { "ahead of" } else { "behind" };
            format!("the clock of {} is {seconds} s {direction} the others", name(node))
        });
        let warning = warning.collect::<Vec<_>>().join(", ");
        let warning = if warning.is_empty() { Ok(()) } else { Err(warning + ": synchronise it") };
        self.warnings.report(WarningKind::Clock, warning);
    }

    fn has_transitions_due(&self) -> bool {
        let now = self.handles.local.now();
        self.handles.local.read(|view| view::has_transitions_due(view, now)).unwrap_or_default()
    }

    fn destructions_due(&self) -> Vec<(KeyId, Option<Version>)> {
        let now = self.handles.local.now();
        let due = self
            .handles
            .local
            .read(|view| view::destructions_due(view, now, MAX_LOGGED_DESTRUCTIONS));
        due.unwrap_or_default()
    }

    /// Logs the scheduled key destructions that the last clock tick carried out.
    fn log_destroyed(&self, due: Vec<(KeyId, Option<Version>)>) {
        let remaining = self.destructions_due();
        for (key, version) in due.into_iter().filter(|due| !remaining.contains(due)) {
            let record = self.handles.local.read(|view| view::key_by_id(view, key)).ok().flatten();
            let name = record.map(|key| key.name.to_string());
            let version = version.map(|version| version.0);
            tracing::info!(%key, name, version, "destroyed key material as scheduled");
        }
    }
}
