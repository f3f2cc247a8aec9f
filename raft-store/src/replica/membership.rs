//! Raft membership changes: adding, promoting, demoting and removing nodes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model_types::NodeId;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::{ChangeMembers, ServerState};
use tokio::time::{Instant, timeout_at};
use transport::BoxFuture;

use crate::error::MembershipError;
use crate::replica::Replica;

impl Replica {
    /// Bootstraps a single-node cluster and waits until this replica is its leader.
    pub fn initialise(&self) -> BoxFuture<'_, Result<(), MembershipError>> {
        Box::pin(async move {
            let members = BTreeSet::from([self.0.node.0]);
            self.0.raft.initialize(members).await.map_err(|error| match error {
                RaftError::APIError(error) => MembershipError::Rejected(error.to_string()),
                RaftError::Fatal(_) => MembershipError::Stopped,
            })?;
            let elected = self.0.raft.wait(Some(Duration::from_secs(10)));
            let elected =
                elected.state(ServerState::Leader, "a cluster of one elects its member").await;
            elected
                .map(drop)
                .map_err(|_| MembershipError::Unknown("this node is not the leader yet"))
        })
    }

    /// Adds a non-voting member. The node must already have a known address and be allowed to
    /// connect. Adding it again has no effect.
    pub fn add_learner(
        &self,
        node: NodeId,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<u64, MembershipError>> {
        Box::pin(async move {
            let nodes = std::iter::once((node.0, ())).collect();
            self.change(ChangeMembers::AddNodes(nodes), true, deadline).await
        })
    }

    /// Makes a learner a voter.
    pub fn promote(
        &self,
        node: NodeId,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<u64, MembershipError>> {
        Box::pin(async move {
            self.change(ChangeMembers::AddVoterIds(BTreeSet::from([node.0])), true, deadline).await
        })
    }

    /// Makes a voter a learner.
    pub fn demote(
        &self,
        node: NodeId,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<u64, MembershipError>> {
        Box::pin(self.change(ChangeMembers::RemoveVoters(BTreeSet::from([node.0])), true, deadline))
    }

    /// Makes these nodes the voters, through a joint configuration. Other voters become learners.
    pub async fn set_voters(
        &self,
        voters: BTreeSet<NodeId>,
        deadline: Instant,
    ) -> Result<u64, MembershipError> {
        let voters = voters.into_iter().map(|node| node.0).collect();
        self.change(ChangeMembers::ReplaceAllVoters(voters), true, deadline).await
    }

    /// Removes a voter or a learner. Its id must not be used again.
    pub fn remove(
        &self,
        node: NodeId,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<u64, MembershipError>> {
        Box::pin(async move {
            let set = BTreeSet::from([node.0]);
            if self.status().voters.iter().any(|voter_set| voter_set.contains(&node)) {
                // Pass `retain = false`, so that the removed voter does not stay on as a learner.
                return self.change(ChangeMembers::RemoveVoters(set), false, deadline).await;
            }
            self.change(ChangeMembers::RemoveNodes(set), true, deadline).await
        })
    }

    /// Runs a membership change to completion even if the caller stops waiting, so that the cluster
    /// is not left in a joint configuration.
    async fn change(
        &self,
        members: ChangeMembers<u64, ()>,
        retain: bool,
        deadline: Instant,
    ) -> Result<u64, MembershipError> {
        // Membership changes may use the reserved disk space: they are small, and may be needed to
        // free space.
        if self.leader_term().is_ok() && !self.0.budget.admit_change(true, 0) {
            return Err(MembershipError::Rejected("the disk is full".into()));
        }
        let guard = timeout_at(deadline, Arc::clone(&self.0.membership_lock).lock_owned()).await;
        let guard = guard.map_err(|_| {
            MembershipError::Rejected("another change of membership is in progress".into())
        })?;
        let raft = self.0.raft.clone();
        let change = self.0.runtime.handle().spawn(async move {
            let changed = raft.change_membership(members, retain).await;
            drop(guard);
            changed
        });
        let changed = timeout_at(deadline, change).await;
        let changed = changed.map_err(|_| MembershipError::Unknown("the deadline passed"))?;
        match changed.map_err(|_| MembershipError::Stopped)? {
            Ok(response) => Ok(response.log_id.index()),
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward))) => {
                Err(MembershipError::NotLeader { leader: self.other_leader(&forward) })
            }
            Err(RaftError::APIError(ClientWriteError::LogEntryDiscarded(_))) => {
                Err(MembershipError::Unknown("the leadership was lost"))
            }
            Err(RaftError::APIError(error)) => Err(MembershipError::Rejected(error.to_string())),
            Err(RaftError::Fatal(_)) => Err(MembershipError::Stopped),
        }
    }
}
