//! Promotes standbys to voters, and demotes voters to standbys.
//!
//! The request changes the member's record. The reconciler then adjusts the Raft membership, so a
//! new leader completes an interrupted change.

use std::time::Duration;

use model::{Member, SetRole, ToleratedFailures, Voter, has_quorum, tolerated_failures};
use model_types::{MemberRole, NodeId};
use pipeline::{ChangeCluster, ChangeResponse, Error, RequestContext};
use tokio::time::{Instant, sleep};

use super::{MemberService, TRANSFER_TIMEOUT};
use crate::status::poller::NodeView;

/// How long the response waits for the Raft membership to follow the record.
const MEMBERSHIP_WAIT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl MemberService {
    /// Makes a member a voter or a standby. Without `force`, this fails if the cluster would then
    /// survive fewer losses.
    pub async fn set_role(
        &self,
        context: &mut RequestContext,
        change: SetRole,
        force: bool,
    ) -> Result<ChangeResponse<Member>, Error> {
        let SetRole { node, role } = change;
        let (permit, _) =
            self.handles.requests.decide::<ChangeCluster, _>(context, |_| Ok(())).await?;
        let _guard = self.role_lock.lock().await;
        let nodes = self.status_poller.survey().await?.nodes;
        let member = nodes.iter().find(|view| view.node == node);
        let member = member.ok_or_else(|| {
            Error::NotFound(self.handles.local.node_label(node).to_string().into())
        })?;
        let reject = |risk: RoleRisk| Error::WrongState(format!("{} {risk}", member.name).into());
        match check(&nodes, member, role) {
            Err(RoleRisk::FaultTolerance { .. }) if force => {}
            result => result.map_err(reject)?,
        }
        if role == MemberRole::Learner && node == self.handles.local.node_id() {
            let successor = self.leadership.fit_successor().await;
            let successor = successor.ok_or_else(|| reject(RoleRisk::NoSuccessor))?;
            if !context.dry_run {
                self.leadership.transfer_to(successor, Instant::now() + TRANSFER_TIMEOUT).await?;
                return Err(Error::NotLeader { leader: Some(successor) });
            }
        }
        let changed = self.handles.requests.commit(context, permit, change).await?;
        self.wait_for_membership(node, role).await;
        Ok(changed)
    }

    async fn wait_for_membership(&self, node: NodeId, role: MemberRole) {
        let deadline = Instant::now() + MEMBERSHIP_WAIT;
        let is_done = || {
            let voter_sets = self.handles.replica.status().voters;
            voter_sets.iter().all(|half| half.contains(&node) == (role == MemberRole::Voter))
        };
        while !is_done() && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Why a member's role should not change. Each message follows the member's name.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RoleRisk {
    #[error(
        "is an arbiter, whose role cannot change: remove it, and let it join with another role"
    )]
    Arbiter,
    #[error("must respond, have caught up and hold the KEK before it can vote")]
    NotReady,
    #[error("is needed: the other voters could not serve. Repair or promote another node first")]
    Quorum,
    #[error("leads, and no other voter is fit to take over: repair or promote one first")]
    NoSuccessor,
    #[error(
        "would lower the fault tolerance in its new role. Node losses that the cluster survives: {} \
         instead of {}. Zone losses: {} instead of {}",
        after.nodes, before.nodes, after.zones, before.zones
    )]
    FaultTolerance { before: ToleratedFailures, after: ToleratedFailures },
}

pub(crate) fn check(
    nodes: &[NodeView],
    member: &NodeView,
    role: MemberRole,
) -> Result<(), RoleRisk> {
    if member.role == MemberRole::Arbiter {
        return Err(RoleRisk::Arbiter);
    }
    if member.role == role {
        return Ok(());
    }
    if role == MemberRole::Voter && !member.is_dependable() {
        return Err(RoleRisk::NotReady);
    }
    let votes = |view: &&NodeView| view.votes && view.role != MemberRole::Learner;
    let before: Vec<_> = nodes.iter().filter(votes).collect();
    let mut after: Vec<_> =
        before.iter().copied().filter(|view| view.node != member.node).collect();
    after.extend((role == MemberRole::Voter).then_some(member));
    let voters = |views: &[&NodeView], assume_healthy: bool| -> Vec<Voter> {
        let voter = |view: &&NodeView| Voter {
            node: view.node,
            zone: view.zone.clone(),
            is_healthy: assume_healthy || view.is_dependable(),
        };
        views.iter().map(voter).collect()
    };
    if !has_quorum(&voters(&after, false)) {
        return Err(RoleRisk::Quorum);
    }
    // Also compare the layouts as they will be after repairs, because a failed node can hide a
    // lasting loss of fault tolerance.
    for assume_healthy in [false, true] {
        let before = tolerated_failures(&[voters(&before, assume_healthy)]);
        let after = tolerated_failures(&[voters(&after, assume_healthy)]);
        if after.nodes < before.nodes || after.zones < before.zones {
            return Err(RoleRisk::FaultTolerance { before, after });
        }
    }
    Ok(())
}
