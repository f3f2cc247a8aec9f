//! What operators do to members: take them out, keep them from leading, let them lead again.

mod margin;

pub(crate) use margin::{Loss, loses, needed_to_leave};

use std::time::Duration;

use model::{Asks, Change, EvictLost, Member, SetStanding, Standing, Voter, view};
use model_types::NodeId;
use pipeline::{ChangeCluster, Changed, Error, Invocation, Permits, Sight};
use tokio::time::Instant;

use crate::handles::Handles;
use crate::installation::Unattended;
use crate::leadership::Leadership;
use crate::surveyor::Surveyor;

const LEAVE: Duration = Duration::from_secs(5);
const TRANSFER: Duration = Duration::from_secs(5);
/// Keys counted on one view.
const COUNTED: usize = 1_000;

#[derive(Clone, Debug)]
pub struct Members {
    pub(crate) handles: Handles,
    pub(crate) surveyor: Surveyor,
    pub(crate) leadership: Leadership,
    pub(crate) unattended: Unattended,
}

/// Why a node is taken out. With `force` it is, though the cluster could then survive no further loss.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Departure {
    Removed {
        force: bool,
    },
    /// Its slot is in other hands.
    Lost {
        force: bool,
    },
}

impl Members {
    /// Takes a node out for good: out of the roster at once, out of the KEK with the next epoch.
    pub async fn remove(
        &self,
        invocation: &mut Invocation,
        node: NodeId,
        force: bool,
    ) -> Result<Changed<Member>, Error> {
        let change = SetStanding { node, standing: Standing::Removed };
        self.depart(invocation, node, Departure::Removed { force }, change).await
    }

    /// Takes a node out whose slot is in other hands.
    pub async fn evict_lost(
        &self,
        invocation: &mut Invocation,
        node: NodeId,
        force: bool,
    ) -> Result<Changed<Member>, Error> {
        // Nobody who may not has every key counted.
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

    /// What `change` does to a node is to take it out; a slot that is lost may be of one that is out.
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
            // The log knows whether it was this very request that did it.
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
            let though = if why == Loss::LastVoter { "" } else { "; `force` removes it though" };
            return Err(Error::WrongState(format!("{why}{though}").into()));
        }
        if !invocation.dry_run {
            self.prepare_departure(&survey.halves, node, force).await?;
        }
        self.handles.requests.commit(invocation, permit, change).await
    }

    /// What has to be done while the node still takes part.
    async fn prepare_departure(
        &self,
        halves: &[Vec<Voter>],
        node: NodeId,
        force: bool,
    ) -> Result<(), Error> {
        // Others refuse a removed leader at once, so it lets another lead first, who removes it.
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
        // What a person takes out stays out: it has the shared secret, and would be back in a moment.
        if self.unattended.end_grant(Instant::now() + LEAVE).await? {
            tracing::warn!(
                %node,
                "a person removes a member: expected members are admitted without a person no more, \
                 until an operator runs `strongroom init --renew-grant`"
            );
        }
        // Cut off, it acknowledges nothing; where the others can not change the voters without it, they
        // are changed while it still takes part.
        if needed_to_leave(halves, node) {
            let left = self.handles.replica.remove(node, Instant::now() + LEAVE).await;
            left.map_err(|error| {
                Error::WrongState(format!("the voters do not change: {error}").into())
            })?;
        }
        Ok(())
    }

    /// A cordoned node takes part, but does not lead.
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
