//! Coordinates graceful shutdowns (drains), so that stopping nodes never costs the cluster its
//! quorum.
//!
//! An orchestrator stops nodes without regard to the quorum. A node that is asked to drain
//! therefore keeps voting and serving until the leader grants permission to stop (`decide_drain`).
//! Each member reports whether it has that permission, so a new leader learns of earlier grants.
//!
//! Two leaders cannot issue conflicting grants. A leader polls all members before deciding and
//! confirms its leadership afterwards, and a member accepts a grant only from the node that polled
//! it last.
//!
//! Grants are advisory: this module neither stops a node nor prevents it from stopping.

mod quorum;
mod tracker;

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{MembershipState, view};
use model_types::NodeId;
use pipeline::Error;

use self::quorum::{DrainDecision, VoterStatuses, decide_drain};
use self::tracker::DrainTracker;
use crate::auto_bootstrap::ScaleDown;
use crate::handles::Handles;
use crate::leadership::Leadership;
use crate::peer::client::{LeaderLocation, PeerClient};
use crate::protocol::{DrainBlockers, DrainPhase, DrainResponse, DrainRpc, DrainStatus, PeerRpc};
use crate::status::condition::NodeCondition;
use crate::status::poller::{BROADCAST_TIMEOUT, StatusPoller};

/// Requests permission for this node to stop and, on the leader, grants it to others.
#[derive(Clone, Debug)]
pub struct DrainCoordinator {
    handles: Handles,
    peer_client: PeerClient,
    condition: NodeCondition,
    status_poller: StatusPoller,
    leadership: Leadership,
    scaling: ScaleDown,
    /// Locked during each decision, so that concurrent drain requests are serialized.
    tracker: Arc<tokio::sync::Mutex<DrainTracker>>,
}

impl DrainCoordinator {
    pub(crate) fn new(
        handles: Handles,
        peer_client: PeerClient,
        condition: NodeCondition,
        status_poller: StatusPoller,
        leadership: Leadership,
        scaling: ScaleDown,
    ) -> Self {
        Self {
            handles,
            peer_client,
            condition,
            status_poller,
            leadership,
            scaling,
            tracker: Arc::default(),
        }
    }

    /// Requests permission for this node to stop. The error explains what blocks the drain and how
    /// to resolve it. The request expires unless the caller repeats it every few seconds.
    pub async fn request_drain(&self) -> Result<(), DrainBlockers> {
        let drain = self.condition.drain_state();
        drain.request();
        if drain.is_granted() || !self.is_voter() {
            return Ok(());
        }
        // Hand over leadership first, since stopping a follower is less disruptive.
        if self.handles.local.is_leader()
            && let Some(successor) = self.leadership.fit_successor().await
        {
            self.leadership.hand_over_to(successor).await;
        }
        let response = match self.request_from_leader().await {
            Err(Error::NotLeader { .. } | Error::Internal(_)) => self.decide_locally().await,
            result => result,
        };
        let blockers = match response {
            Ok(DrainResponse::Granted { by }) if drain.accept_grant_from(by) => {
                let by_name = self.handles.local.node_label(by).name;
                tracing::info!(%by, by_name, "this node may now stop");
                return Ok(());
            }
            Ok(DrainResponse::Wait(blockers)) => blockers,
            Ok(DrainResponse::Granted { .. } | DrainResponse::Status(_)) => {
                blocked_by("the leader has changed")
            }
            Err(error) => {
                blocked_by(&format!("the leader did not answer the drain request: {error}"))
            }
        };
        drain.set_blocked(blockers.clone());
        Err(blockers)
    }

    async fn request_from_leader(&self) -> Result<DrainResponse, Error> {
        match self.peer_client.leader()? {
            LeaderLocation::Local => self.decide(self.handles.local.node_id()).await,
            LeaderLocation::Remote(leader) => {
                self.peer_client.rpc(leader, &PeerRpc::Drain(DrainRpc::RequestStop)).await
            }
        }
    }

    /// Returns the draining members and what blocks each from stopping.
    pub(crate) async fn draining_members(&self) -> BTreeMap<NodeId, DrainBlockers> {
        let mut reported = self.poll_statuses(|| PeerRpc::Drain(DrainRpc::Inspect)).await;
        reported.insert(self.handles.local.node_id(), self.own_status());
        let draining =
            reported.into_iter().filter(|(_, reported)| reported.intent != DrainPhase::Idle);
        draining.map(|(node, reported)| (node, reported.waits.unwrap_or_default())).collect()
    }

    pub(crate) async fn handle(&self, from: NodeId, rpc: DrainRpc) -> Result<DrainResponse, Error> {
        match rpc {
            DrainRpc::Inspect => Ok(DrainResponse::Status(self.own_status())),
            DrainRpc::Poll => {
                self.condition.drain_state().record_poll(from);
                Ok(DrainResponse::Status(self.own_status()))
            }
            DrainRpc::RequestStop => self.decide(from).await,
        }
    }

    fn is_voter(&self) -> bool {
        let me = self.handles.local.node_id();
        let member = self.handles.local.read(|view| view::member(view, me)).ok().flatten();
        member.is_none_or(|member| member.standing != MembershipState::Removed)
            && self.handles.replica.status().voters.iter().any(|half| half.contains(&me))
    }

    fn own_status(&self) -> DrainStatus {
        self.condition.drain_state().status(self.condition.is_draining())
    }

    /// Decides on the leader whether a member may stop.
    async fn decide(&self, requester: NodeId) -> Result<DrainResponse, Error> {
        let mut tracker = self.tracker.lock().await;
        if !self.handles.local.is_leader() {
            return Err(Error::NotLeader { leader: self.handles.local.leader() });
        }
        let voters = self.poll_voters(&mut tracker).await?;
        match decide_drain(&voters.voter_sets, &voters.pending_voters, requester) {
            DrainDecision::AllStopping => {}
            DrainDecision::Allowed => {
                if let Some(blockers) = self.hold_for_scale_down(&voters, requester).await? {
                    return Ok(DrainResponse::Wait(blockers));
                }
                self.handles.local.barrier().await?;
                if let Some(run) = voters.runs.get(&requester) {
                    tracker.grant(requester, *run);
                }
            }
            DrainDecision::Blocked(missing) => {
                return Ok(DrainResponse::Wait(voters.describe(missing)));
            }
        }
        tracing::info!(node = %requester, "granted a member permission to stop");
        Ok(DrainResponse::Granted { by: self.handles.local.node_id() })
    }

    /// Withholds permission to stop from a node that may be leaving for good in a scale-down.
    ///
    /// The leader cannot tell a scale-down from a restart until Kubernetes delivers the new member
    /// list, up to 90 s late. Meanwhile only one voter may stop, and the others must run until they
    /// are removed from Raft. Otherwise pods that never return would still count as voters.
    async fn hold_for_scale_down(
        &self,
        voters: &VoterStatuses,
        node: NodeId,
    ) -> Result<Option<DrainBlockers>, Error> {
        if !self.scaling.is_configured() {
            return Ok(None);
        }
        if let Some(blockers) = voters.blocked_by_stopping_voter(node) {
            return Ok(Some(blockers));
        }
        let is_removed = self.scaling.will_remove(node).await?;
        Ok(is_removed.then(|| blocked_by("it is no longer expected, and is being removed first")))
    }

    /// Decides locally whether this node may stop, when no leader responds. It may stop only if
    /// all running voters are stopping too.
    async fn decide_locally(&self) -> Result<DrainResponse, Error> {
        let mut tracker = self.tracker.lock().await;
        let me = self.handles.local.node_id();
        let voters = self.poll_voters(&mut tracker).await?;
        match decide_drain(&voters.voter_sets, &voters.pending_voters, me) {
            DrainDecision::AllStopping => Ok(DrainResponse::Granted { by: me }),
            DrainDecision::Allowed | DrainDecision::Blocked(_) => {
                Ok(DrainResponse::Wait(blocked_by(
                    self.handles
                        .local
                        .leader()
                        .map_or("no node leads", |_| "the leader did not answer the drain request"),
                )))
            }
        }
    }

    /// Polls the health and drain status of every voter. A member accepts permission to stop only
    /// from the node that polled it last, so this also invalidates permissions still in flight from
    /// an earlier leader.
    async fn poll_voters(&self, tracker: &mut DrainTracker) -> Result<VoterStatuses, Error> {
        self.condition.drain_state().record_poll(self.handles.local.node_id());
        let polled = self.poll_statuses(|| PeerRpc::Drain(DrainRpc::Poll));
        let (survey, mut reported) = tokio::join!(self.status_poller.survey(), polled);
        let survey = survey?;
        reported.insert(self.handles.local.node_id(), self.own_status());
        tracker.update(&survey.nodes, &reported);
        Ok(VoterStatuses::from_survey(&survey, &reported, tracker))
    }

    /// Polls the other members for their drain status. Those that do not respond are omitted.
    async fn poll_statuses(&self, rpc: fn() -> PeerRpc) -> BTreeMap<NodeId, DrainStatus> {
        let reported = self.peer_client.broadcast_rpc(rpc, BROADCAST_TIMEOUT).await.into_iter();
        reported
            .filter_map(|(node, response)| match response {
                DrainResponse::Status(reported) => Some((node, reported)),
                DrainResponse::Granted { .. } | DrainResponse::Wait(_) => None,
            })
            .collect()
    }
}

fn blocked_by(reason: &str) -> DrainBlockers {
    DrainBlockers { nodes: Vec::new(), why: Some(reason.to_owned()) }
}
