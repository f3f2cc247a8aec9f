//! Leadership transfer and the choice of the next leader.

mod arbiter;
mod clock_skew;
mod fitness;
mod log_clock;
mod preferred_zone;
mod slow_disk;

pub(crate) use arbiter::run_as_arbiter;
pub(crate) use fitness::FitnessMonitor;
pub(crate) use log_clock::LogClock;
pub(crate) use preferred_zone::PreferredZone;

use std::time::Duration;

use model::{MembershipState, view};
use model_types::{MemberRole, NodeId};
use pipeline::{AuthorizationContext, ChangeCluster, Error, ReadResponse, RequestContext};
use raft_store::TransferError;
use tokio::sync::watch;
use tokio::time::Instant;

use self::clock_skew::SkewDetector;
use crate::handles::Handles;
use crate::protocol::{NodeStatus, Phase};
use crate::status::lag::is_caught_up;
use crate::status::poller::{PollError, StatusPoller};

const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(3);
/// Short, because a leader of last resort serves no request.
pub(crate) const LAST_RESORT_INTERVAL: Duration = Duration::from_millis(20);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);

/// Transfers leadership to the most suitable voter.
#[derive(Clone, Debug)]
pub struct Leadership {
    handles: Handles,
    status_poller: StatusPoller,
    clocks: SkewDetector,
}

impl Leadership {
    pub(crate) fn new(handles: Handles, status_poller: StatusPoller) -> Self {
        Self { handles, status_poller, clocks: SkewDetector::default() }
    }

    /// Returns whether this node is the Raft leader.
    pub fn is_leader(&self) -> bool {
        self.handles.local.is_leader()
    }

    /// Subscribes to this node's view of the current term and leader.
    pub fn watch(&self) -> watch::Receiver<Option<(u64, NodeId)>> {
        self.handles.local.watch_leader()
    }

    /// Transfers leadership to `to`, or to the most suitable voter if `to` is `None`.
    pub async fn transfer(
        &self,
        context: &mut RequestContext,
        to: Option<NodeId>,
    ) -> Result<ReadResponse<NodeId>, Error> {
        let find = |view: &AuthorizationContext<'_>| match to {
            Some(node) => view::member(view, node)?
                .map(Some)
                .ok_or_else(|| Error::NotFound(format!("node {node}").into())),
            None => Ok(None),
        };
        let (_, reported) = self.handles.requests.decide::<ChangeCluster, _>(context, find).await?;
        if context.dry_run {
            return Err(Error::DryRun);
        }
        let to = match to {
            Some(node) if node == self.handles.local.node_id() => {
                return Ok(ReadResponse { value: node, index: reported.index });
            }
            Some(node) => {
                let status = self.status_poller.statuses().await.remove(&node);
                let reason = match &reported.value {
                    Some(member) if member.is_arbiter() => Some("it is an arbiter".into()),
                    Some(member) if member.is_standby() => {
                        Some("it does not vote: promote it first".into())
                    }
                    member => unfit_reason(member.as_ref().map(|member| member.standing), status),
                };
                if let Some(reason) = reason {
                    let node = self.handles.local.node_label(node);
                    return Err(Error::WrongState(format!("{node} cannot lead: {reason}").into()));
                }
                node
            }
            None => self.fit_successor().await.ok_or_else(|| {
                Error::WrongState(
                    "no other voter is fit to lead: repair or uncordon one first".into(),
                )
            })?,
        };
        self.transfer_to(to, context.deadline.min(Instant::now() + TRANSFER_TIMEOUT)).await?;
        Ok(ReadResponse { value: to, index: reported.index })
    }

    /// Transfers leadership to `node`, and converts a failure into an error for the caller.
    pub(crate) async fn transfer_to(&self, node: NodeId, deadline: Instant) -> Result<(), Error> {
        let done = self.handles.replica.transfer_leader(node, deadline).await;
        done.map_err(|error| match error {
            TransferError::NotLeader { leader } => Error::NotLeader { leader },
            TransferError::NotVoter(node) => {
                let node = self.handles.local.node_label(node);
                Error::WrongState(format!("{node} cannot lead: it does not vote").into())
            }
            TransferError::Timeout => Error::OutcomeUnknown,
            TransferError::Stopped => Error::ShuttingDown,
        })
    }

    /// Transfers leadership to the most suitable voter. Returns `None` if there is none or the
    /// transfer fails.
    pub async fn hand_over(&self) -> Option<NodeId> {
        let node = self.fit_successor().await?;
        self.hand_over_to(node).await
    }

    /// Transfers leadership to a voter whose status is unknown. A leader with a failed HSM may be
    /// unable to open connections to poll its peers, while its existing Raft connections still
    /// work. Any other voter is then a better leader.
    pub(crate) async fn hand_over_without_status(&self) -> Option<NodeId> {
        let node = self.successor(|_, reported| reported.is_none()).await?;
        self.hand_over_to(node).await
    }

    /// Transfers leadership to a healthy voter with an accurate clock. Used when the leader's own
    /// clock is skewed.
    async fn hand_over_for_clock_skew(&self) -> Option<NodeId> {
        let is_suitable = |node, reported: Option<&NodeStatus>| {
            !self.clocks.is_skewed(node) && reported.is_some_and(|reported| reported.fit)
        };
        let node = self.successor(is_suitable).await?;
        self.hand_over_to(node).await
    }

    /// Keeps trying to hand over until this node no longer leads. For a leader that can only
    /// replicate its log: an arbiter, or a node whose state has diverged.
    async fn hand_over_at_once(&self) {
        while self.is_leader() {
            self.hand_over_to_any_voter().await;
            tokio::time::sleep(LAST_RESORT_INTERVAL).await;
        }
    }

    /// Makes one attempt to hand over to the best voter that responds, even if it is not fit.
    pub(crate) async fn hand_over_to_any_voter(&self) {
        let mut candidates = self.candidates();
        // Polling the voters of a lost site would take a whole timeout.
        candidates.retain(|candidate| candidate.matched > 0);
        // Even a voter with a failed HSM is a better leader, because it serves revocations.
        if let Some(node) = self.choose(candidates, |_, status| status.is_some()).await {
            self.hand_over_to(node).await;
        }
    }

    pub(crate) async fn hand_over_to(&self, node: NodeId) -> Option<NodeId> {
        let name = self.handles.local.node_label(node).name;
        tracing::info!(to = node.0, name, "this node hands the leadership over");
        let deadline = Instant::now() + HAND_OVER_TIMEOUT;
        match self.handles.replica.transfer_leader(node, deadline).await {
            Ok(()) => Some(node),
            Err(TransferError::NotLeader { leader: Some(other) }) => Some(other),
            Err(error) => {
                tracing::warn!(to = node.0, name, %error, "the leadership transfer failed");
                None
            }
        }
    }

    /// Returns the most suitable voter that reports itself fit to lead.
    pub(crate) async fn fit_successor(&self) -> Option<NodeId> {
        self.successor(|_, reported| reported.is_some_and(|reported| reported.fit)).await
    }

    async fn successor(
        &self,
        is_suitable: impl Fn(NodeId, Option<&NodeStatus>) -> bool,
    ) -> Option<NodeId> {
        self.choose(self.candidates(), is_suitable).await
    }

    /// Polls the candidates, and returns the best of those that are suitable.
    async fn choose(
        &self,
        candidates: Vec<Candidate>,
        is_suitable: impl Fn(NodeId, Option<&NodeStatus>) -> bool,
    ) -> Option<NodeId> {
        let nodes = candidates.iter().map(|candidate| candidate.node).collect();
        let statuses = self.status_poller.statuses_of(nodes).await;
        let rank = |&Candidate { node, matched, is_preferred }: &Candidate| {
            let is_fit = statuses.get(&node).is_some_and(|status| status.fit);
            let is_serving =
                statuses.get(&node).is_some_and(|status| status.phase == Phase::Serving);
            let is_fast = !self.has_slower_disk(node);
            (is_fit, is_serving, !self.clocks.is_skewed(node), is_fast, is_preferred, matched, node)
        };
        candidates
            .into_iter()
            .filter(|candidate| is_suitable(candidate.node, statuses.get(&candidate.node)))
            .max_by_key(rank)
            .map(|candidate| candidate.node)
    }

    /// Returns the other voters that have caught up. An arbiter is never a candidate.
    fn candidates(&self) -> Vec<Candidate> {
        let local = &self.handles.local;
        let status = self.handles.replica.status();
        let matched = status.replication.unwrap_or_default();
        // A read error stops the replica anyway.
        let members = local.read(|view| view::present_members(view)).unwrap_or_default();
        let preferred_zone = local.read(|view| view::preferred_zone(view)).unwrap_or_default();
        members
            .into_iter()
            .filter(|member| member.role == MemberRole::Voter && member.node != local.node_id())
            .filter(|member| status.voters.iter().all(|half| half.contains(&member.node)))
            .map(|member| Candidate {
                node: member.node,
                matched: matched.get(&member.node).copied().unwrap_or(0),
                is_preferred: preferred_zone.is_some() && member.zone == preferred_zone,
            })
            .filter(|candidate| is_caught_up(candidate.matched, status.commit_index))
            .collect()
    }
}

/// A voter to which the leadership could be transferred.
struct Candidate {
    node: NodeId,
    /// The last log index that the voter has acknowledged in this term, or 0.
    matched: u64,
    /// Whether the voter is in the preferred zone.
    is_preferred: bool,
}

/// Explains why a member should not lead and how to fix that. Returns `None` if it can lead.
fn unfit_reason(
    standing: Option<MembershipState>,
    status: Option<Result<NodeStatus, PollError>>,
) -> Option<String> {
    let status = match status {
        Some(Ok(status)) if status.fit => return None,
        Some(Ok(status)) => status,
        Some(Err(error)) => return Some(format!("it does not answer: {error}")),
        None => return Some("it was removed".into()),
    };
    Some(match (standing, status.phase, status.hsm_reason) {
        (Some(MembershipState::Cordoned), ..) => "it is cordoned: uncordon it first".into(),
        (_, Phase::Draining, _) => "it is shutting down".into(),
        (_, Phase::Recovering, None) => "it is recovering: see `strongroom status`".into(),
        (.., Some(reason)) => format!("its HSM slot does not work: {reason}"),
        (.., None) => {
            "its disk is nearly full, or its slot lacks a KEK: see `strongroom status`".into()
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unfit_member_gets_a_reason() {
        let status = |fit, phase, hsm_reason: Option<&str>| NodeStatus {
            phase,
            role: crate::protocol::Role::Follower,
            hsm_kind: "embedded".into(),
            hsm_healthy: hsm_reason.is_none(),
            hsm_reason: hsm_reason.map(str::to_owned),
            hsm_profile: String::new(),
            applied_index: 1,
            digest_index: 1,
            digest: String::new(),
            version: String::new(),
            fit,
        };
        let admitted = Some(MembershipState::Admitted);
        let serving = Phase::Serving;
        let poll_error = PollError::NoStatus(Error::ShuttingDown);
        for (standing, status, expected) in [
            (admitted, Some(Ok(status(true, serving, None))), None),
            (
                Some(MembershipState::Cordoned),
                Some(Ok(status(false, serving, None))),
                Some("uncordon it"),
            ),
            (admitted, Some(Ok(status(false, Phase::Draining, None))), Some("shutting down")),
            (admitted, Some(Ok(status(false, serving, Some("unplugged")))), Some("unplugged")),
            (admitted, Some(Ok(status(false, serving, None))), Some("its disk is nearly full")),
            (admitted, Some(Err(poll_error)), Some("it does not answer")),
            (admitted, None, Some("it was removed")),
        ] {
            let reason = unfit_reason(standing, status);
            assert!(reason.is_none() == expected.is_none(), "{reason:?}");
            assert!(
                reason.zip(expected).is_none_or(|(reason, expected)| reason.contains(expected)),
                "{expected:?}"
            );
        }
    }
}
