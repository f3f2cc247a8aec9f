//! Operator actions on members: remove, cordon and uncordon.

mod fault_tolerance;

pub(crate) use fault_tolerance::{Loss, loses, needed_to_leave};

use std::time::Duration;

use model::{Asks, Change, EvictLost, Member, SetStanding, Standing, Voter, view};
use model_types::NodeId;
use pipeline::{ChangeCluster, Changed, Error, Invocation, Permits, Sight};
use tokio::time::Instant;

use crate::auto_bootstrap::Unattended;
use crate::handles::Handles;
use crate::leadership::Leadership;
use crate::status::poller::Surveyor;

const LEAVE: Duration = Duration::from_secs(5);
const TRANSFER: Duration = Duration::from_secs(5);
/// The number of keys counted per read of the state.
const COUNTED: usize = 1_000;

/// Removes, cordons and uncordons members.
#[derive(Clone, Debug)]
pub struct Members {
    pub(crate) handles: Handles,
    pub(crate) surveyor: Surveyor,
    pub(crate) leadership: Leadership,
    pub(crate) unattended: Unattended,
}

/// Why a node is being removed. `force` allows the removal even if the cluster could then tolerate
/// no further failure.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Departure {
    Removed {
        force: bool,
    },
    /// The node's HSM was lost or stolen.
    Lost {
        force: bool,
    },
}

impl Members {
    /// Removes a node permanently. Peers reject it immediately, and it does not receive the next
    /// KEK.
    pub async fn remove(
        &self,
        invocation: &mut Invocation,
        node: NodeId,
        force: bool,
    ) -> Result<Changed<Member>, Error> {
        let change = SetStanding { node, standing: Standing::Removed };
        self.depart(invocation, node, Departure::Removed { force }, change).await
    }

    /// Removes a node whose HSM was lost or stolen.
    pub async fn evict_lost(
        &self,
        invocation: &mut Invocation,
        node: NodeId,
        force: bool,
    ) -> Result<Changed<Member>, Error> {
        // Authorize first, so that an unauthorized caller cannot trigger a scan of all keys.
        self.handles.requests.authorize::<ChangeCluster>(invocation).await?.spend();
        let keys = self.count_keys().await?;
        self.depart(invocation, node, Departure::Lost { force }, EvictLost { node, keys }).await
    }

    async fn count_keys(&self) -> Result<u64, Error> {
        let (mut keys, mut after) = (0, None);
        loop {
            let (counted, last) =
                self.handles.local.read(|view| view::count_keys(view, after, COUNTED))?;
            keys += counted as u64;
            if counted < COUNTED {
                return Ok(keys);
            }
            after = last;
            tokio::task::yield_now().await;
        }
    }

    /// Checks that removing the node is safe, then commits `change`. An HSM can be reported lost
    /// even if its node was already removed.
    async fn depart<C>(
        &self,
        invocation: &mut Invocation,
        node: NodeId,
        departure: Departure,
        change: C,
    ) -> Result<Changed<Member>, Error>
    where
        C: Asks<Receipt = Member> + Into<Change>,
        ChangeCluster: Permits<C::Group>,
    {
        let (Departure::Removed { force } | Departure::Lost { force }) = departure;
        let gone = || Error::NotFound(format!("node {node}").into());
        let find = |view: &Sight<'_>| view::member(view, node)?.ok_or_else(gone);
        let (permit, seen) =
            self.handles.requests.decide::<ChangeCluster, _>(invocation, find).await?;
        let lost = matches!(departure, Departure::Lost { .. });
        if seen.value.standing == Standing::Removed {
            // Propose anyway: if this is a retry of the request that removed the node, the state
            // machine replays the original result.
            let done = self.handles.requests.propose(invocation, permit, change).await?;
            if lost {
                return Ok(done?);
            }
            return done.map_err(|_| gone());
        }
        let survey = self.surveyor.survey().await?;
        if let Some(why) = loses(&survey.halves, node)
            && (why == Loss::LastVoter || !(force || lost && why == Loss::Margin))
        {
            let though =
                if why == Loss::LastVoter { "" } else { "; use `force` to remove it anyway" };
            return Err(Error::WrongState(format!("{why}{though}").into()));
        }
        if !invocation.dry_run {
            self.prepare_departure(&survey.halves, node, force).await?;
        }
        self.handles.requests.commit(invocation, permit, change).await
    }

    /// Performs the removal steps that must happen while the node is still a member.
    async fn prepare_departure(
        &self,
        halves: &[Vec<Voter>],
        node: NodeId,
        force: bool,
    ) -> Result<(), Error> {
        // Peers reject a removed node immediately, so a leader first transfers leadership and lets
        // its successor remove it.
        if node == self.handles.local.node_id() {
            if let Some(successor) = self.leadership.fit_successor().await {
                self.leadership.yield_to(successor, Instant::now() + TRANSFER).await?;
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
        if self.unattended.end_grant(Instant::now() + LEAVE).await? {
            tracing::warn!(
                %node,
                "a member is being removed manually: automatic admission is disabled until an \
                 operator runs `strongroom init --renew-grant`"
            );
        }
        // If the Raft membership change needs this node for its quorum, make the change now, before
        // removal disconnects the node.
        if needed_to_leave(halves, node) {
            let left = self.handles.replica.remove(node, Instant::now() + LEAVE).await;
            left.map_err(|error| {
                Error::WrongState(format!("cannot change the voters: {error}").into())
            })?;
        }
        Ok(())
    }

    /// Cordons a node: it keeps voting and serving, but avoids becoming the leader.
    pub async fn cordon(
        &self,
        invocation: &mut Invocation,
        node: NodeId,
    ) -> Result<Changed<Member>, Error> {
        self.set_standing(invocation, node, Standing::Cordoned).await
    }

    pub async fn uncordon(
        &self,
        invocation: &mut Invocation,
        node: NodeId,
    ) -> Result<Changed<Member>, Error> {
        self.set_standing(invocation, node, Standing::Admitted).await
    }

    async fn set_standing(
        &self,
        invocation: &mut Invocation,
        node: NodeId,
        standing: Standing,
    ) -> Result<Changed<Member>, Error> {
        let permit = self.handles.requests.authorize::<ChangeCluster>(invocation).await?;
        self.handles.requests.commit(invocation, permit, SetStanding { node, standing }).await
    }
}
