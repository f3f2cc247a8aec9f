//! Operator actions on members: remove, cordon, uncordon, promote and demote.

mod fault_tolerance;
pub(crate) mod roles;

pub(crate) use fault_tolerance::{
    RemovalRisk, is_needed_for_quorum, removal_risk, surveyed_removal_risk,
};

use std::sync::Arc;
use std::time::Duration;

use model::{Change, EvictLost, Member, MembershipState, SetStanding, TypedChange, Voter, view};
use model_types::NodeId;
use pipeline::{
    AuthorizationContext, ChangeCluster, ChangeResponse, Error, Permits, RequestContext,
};
use tokio::time::Instant;

use crate::auto_bootstrap::AutoAdmission;
use crate::handles::Handles;
use crate::leadership::Leadership;
use crate::status::poller::StatusPoller;

const REMOVAL_TIMEOUT: Duration = Duration::from_secs(5);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);
/// How many keys are read at a time when counting all keys in the cluster.
const COUNT_PAGE_SIZE: usize = 1_000;

/// Removes and cordons members, and changes their roles.
#[derive(Clone, Debug)]
pub struct MemberService {
    pub(crate) handles: Handles,
    pub(crate) status_poller: StatusPoller,
    pub(crate) leadership: Leadership,
    pub(crate) auto_admission: AutoAdmission,
    /// Serializes role changes, so that each is checked against the result of the previous one.
    pub(crate) role_lock: Arc<tokio::sync::Mutex<()>>,
    /// Held while a removal may have taken a member out of Raft without having committed. The
    /// reconciler would otherwise add that member again.
    pub(crate) removal_lock: Arc<tokio::sync::Mutex<()>>,
}

/// Why a node is being removed. `force` allows the removal even if the cluster could then tolerate
/// no further failure.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RemovalKind {
    Removed {
        force: bool,
    },
    /// The node's HSM was lost or stolen.
    Lost {
        force: bool,
    },
}

impl MemberService {
    /// Removes a node permanently. Peers reject it immediately, and it does not receive the next
    /// KEK.
    pub async fn remove(
        &self,
        context: &mut RequestContext,
        node: NodeId,
        force: bool,
    ) -> Result<ChangeResponse<Member>, Error> {
        let change = SetStanding { node, standing: MembershipState::Removed };
        self.remove_member(context, node, RemovalKind::Removed { force }, change).await
    }

    /// Removes a node whose HSM was lost or stolen.
    pub async fn evict_lost(
        &self,
        context: &mut RequestContext,
        node: NodeId,
        force: bool,
    ) -> Result<ChangeResponse<Member>, Error> {
        // Authorize first, so that an unauthorized caller cannot trigger a scan of all keys.
        self.handles.requests.authorize::<ChangeCluster>(context).await?.spend();
        let keys = self.count_keys().await?;
        self.remove_member(context, node, RemovalKind::Lost { force }, EvictLost { node, keys })
            .await
    }

    async fn count_keys(&self) -> Result<u64, Error> {
        let mut keys = 0;
        let mut after = None;
        loop {
            let (counted, last) =
                self.handles.local.read(|view| view::count_keys(view, after, COUNT_PAGE_SIZE))?;
            keys += counted as u64;
            if counted < COUNT_PAGE_SIZE {
                return Ok(keys);
            }
            after = last;
            tokio::task::yield_now().await;
        }
    }

    /// Checks that removing the node is safe, then commits `change`. An HSM can be reported lost
    /// even if its node was already removed.
    async fn remove_member<C>(
        &self,
        context: &mut RequestContext,
        node: NodeId,
        kind: RemovalKind,
        change: C,
    ) -> Result<ChangeResponse<Member>, Error>
    where
        C: TypedChange<Receipt = Member> + Into<Change> + Clone,
        ChangeCluster: Permits<C::Group>,
    {
        let (RemovalKind::Removed { force } | RemovalKind::Lost { force }) = kind;
        let label = self.handles.local.node_label(node);
        let not_found = || Error::NotFound(label.to_string().into());
        let find =
            |view: &AuthorizationContext<'_>| view::member(view, node)?.ok_or_else(not_found);
        let (permit, member) =
            self.handles.requests.decide::<ChangeCluster, _>(context, find).await?;
        let lost = matches!(kind, RemovalKind::Lost { .. });
        if lost && !member.value.role.holds_keks() {
            let message = format!(
                "{} is an arbiter and never held a KEK: remove it without reporting a lost HSM",
                member.value.name
            );
            return Err(Error::WrongState(message.into()));
        }
        if member.value.standing == MembershipState::Removed {
            // The node is already removed, but propose the change anyway. If this is a retry of the
            // request that removed it, the state machine returns the original result.
            let done = self.handles.requests.propose(context, permit, change).await?;
            if lost {
                return Ok(done?);
            }
            return done.map_err(|_| not_found());
        }
        // Lock before the survey, so that two removals cannot each count on the other's node.
        let _removing = self.removal_lock.lock().await;
        let survey = self.status_poller.survey().await?;
        if let Some(risk) = surveyed_removal_risk(&survey, node)
            && (risk == RemovalRisk::LastVoter
                || !(force || lost && risk == RemovalRisk::FaultTolerance))
        {
            let hint = if risk == RemovalRisk::LastVoter {
                ""
            } else {
                "; use `force` to remove it anyway"
            };
            return Err(Error::WrongState(format!("{risk}{hint}").into()));
        }
        if !context.dry_run {
            // The preparation changes the voters, so first check that the commit would succeed.
            let requests = &self.handles.requests;
            let mut trial = Box::new(RequestContext { dry_run: true, ..context.clone() });
            let trial_permit = requests.authorize::<ChangeCluster>(&mut trial).await?;
            match requests.commit(&mut trial, trial_permit, change.clone()).await {
                Ok(_) | Err(Error::DryRun) => {}
                Err(error) => return Err(error),
            }
            self.prepare_removal(&survey.voter_sets, node, force).await?;
        }
        self.handles.requests.commit(context, permit, change).await
    }

    /// Performs the removal steps that must happen while the node is still a member.
    async fn prepare_removal(
        &self,
        voter_sets: &[Vec<Voter>],
        node: NodeId,
        force: bool,
    ) -> Result<(), Error> {
        // Peers reject a removed node immediately, so a leader first transfers leadership and lets
        // its successor remove it.
        if node == self.handles.local.node_id() {
            if let Some(successor) = self.leadership.fit_successor().await {
                self.leadership.transfer_to(successor, Instant::now() + TRANSFER_TIMEOUT).await?;
                return Err(Error::NotLeader { leader: Some(successor) });
            }
            if !force {
                return Err(Error::WrongState(
                    "no other node is fit to lead: repair one first, or use `force`".into(),
                ));
            }
        }
        // Disable automatic admission. The removed node still has the shared secret and would
        // otherwise rejoin immediately.
        if self.auto_admission.revoke_grant(Instant::now() + REMOVAL_TIMEOUT).await? {
            tracing::warn!(
                %node,
                name = self.handles.local.node_label(node).name,
                "a member is being removed manually: automatic admission is disabled until an \
                 operator runs `strongroom init --renew-grant --config F --operator-key K`"
            );
        }
        // If the Raft membership change needs this node for its quorum, make the change now, before
        // removal disconnects the node.
        if is_needed_for_quorum(voter_sets, node) {
            let removed = self.handles.replica.remove(node, Instant::now() + REMOVAL_TIMEOUT).await;
            removed.map_err(|error| {
                Error::WrongState(format!("cannot change the voters: {error}").into())
            })?;
        }
        Ok(())
    }

    /// Cordons a node: it keeps voting and serving, but avoids becoming the leader.
    pub async fn cordon(
        &self,
        context: &mut RequestContext,
        node: NodeId,
    ) -> Result<ChangeResponse<Member>, Error> {
        self.set_standing(context, node, MembershipState::Cordoned).await
    }

    /// Uncordons a node, so that it may become the leader again.
    pub async fn uncordon(
        &self,
        context: &mut RequestContext,
        node: NodeId,
    ) -> Result<ChangeResponse<Member>, Error> {
        self.set_standing(context, node, MembershipState::Admitted).await
    }

    async fn set_standing(
        &self,
        context: &mut RequestContext,
        node: NodeId,
        standing: MembershipState,
    ) -> Result<ChangeResponse<Member>, Error> {
        let permit = self.handles.requests.authorize::<ChangeCluster>(context).await?;
        let change = SetStanding { node, standing };
        let result = self.handles.requests.propose(context, permit, change).await?;
        if let Err(model::Reject::WrongState(message)) = &result {
            // The state machine's messages are part of the stored format, so they have only the id.
            let label = self.handles.local.node_label(node).to_string();
            return Err(Error::WrongState(message.replace(&format!("node {node}"), &label).into()));
        }
        Ok(result?)
    }
}
