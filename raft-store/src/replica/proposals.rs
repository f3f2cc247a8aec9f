//! Proposes a command to Raft and returns the result of applying it.
//!
//! A proposal is retried only if it was definitely not appended. The caller decides how to handle
//! an unknown outcome.

use std::time::Duration;

use model::{Command, Outcome};
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, ForwardReason};
use openraft::impls::ProgressResponder;
use tokio::time::{Instant, sleep, timeout_at};
use transport::BoxFuture;

use crate::error::ProposeError;
use crate::replica::Replica;
use crate::types::{CommittedLeader, Proposal};

/// The result of a command that was committed and then applied on this node.
#[derive(Clone, Debug, PartialEq)]
pub struct CommittedCommand {
    pub index: u64,
    pub term: u64,
    pub outcome: Outcome,
    /// The index of the audit leaf that records the command.
    pub leaf: Option<u64>,
}

/// Why one attempt to propose a command failed.
enum AttemptError {
    /// This node is the leader but no quorum has confirmed that recently. The command was not
    /// appended.
    NoLease,
    Final(ProposeError),
}

impl From<ProposeError> for AttemptError {
    fn from(error: ProposeError) -> Self {
        Self::Final(error)
    }
}

impl Replica {
    /// Appends a command to the log, if this node leads, and returns the outcome of applying it.
    pub async fn propose(
        &self,
        command: Command,
        deadline: Instant,
    ) -> Result<CommittedCommand, ProposeError> {
        let term = self.leader_term().map_err(|leader| ProposeError::NotLeader { leader })?;
        self.propose_in_term(term, command, deadline).await
    }

    /// Like [`Replica::propose`], but fails unless this node is still the leader of `term`, the
    /// term in which the caller read the state to build the command.
    pub fn propose_in_term(
        &self,
        term: u64,
        command: Command,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<CommittedCommand, ProposeError>> {
        Box::pin(async move {
            const RETRY_INTERVAL: Duration = Duration::from_millis(5);
            if self.is_diverged() {
                return Err(ProposeError::NotLeader { leader: None });
            }
            let proposal = Proposal(command.to_bytes().into());
            // Only the leader checks disk space. On a follower, the proposal fails with `NotLeader`
            // below.
            let budget = &self.0.budget;
            let is_audit_only = command.change.is_audit_only();
            let has_space = || {
                (!is_audit_only || budget.has_space_for_operations())
                    && budget.admit_change(
                        is_audit_only || command.change.may_use_reserve(),
                        proposal.0.len() as u64,
                    )
            };
            if self.leader_term().is_ok() && !has_space() {
                return Err(ProposeError::StorageFull);
            }
            let _stage = telemetry::stages::enter_local_commit();
            let _proposing = self.0.proposal_lock.read().await;
            loop {
                // A newly elected leader rejects proposals until a quorum has responded to it, and
                // those are retried below. Test for that case before proposing, because it may no
                // longer hold when the rejection arrives.
                let is_new_leader = self.is_unconfirmed_leader();
                match self.propose_once(term, proposal.clone(), deadline).await {
                    // A newly elected leader accepts nothing until a quorum has answered it.
                    Err(AttemptError::NoLease) if is_new_leader && Instant::now() < deadline => {
                        sleep(RETRY_INTERVAL).await;
                    }
                    Err(AttemptError::NoLease) => {
                        return Err(ProposeError::NotLeader { leader: None });
                    }
                    Err(AttemptError::Final(error)) => return Err(error),
                    Ok(committed) => return Ok(committed),
                }
            }
        })
    }

    async fn propose_once(
        &self,
        term: u64,
        proposal: Proposal,
        deadline: Instant,
    ) -> Result<CommittedCommand, AttemptError> {
        let (responder, result) = ProgressResponder::complete_only();
        let committed = async {
            let write = self.0.raft.write(proposal).responder(responder);
            let queued = write.with_leader(CommittedLeader::from(term)).await;
            // Raft's input queue is closed, so the command was definitely not appended.
            queued.map_err(|_| ProposeError::Stopped)?;
            result.await.map_err(|_| ProposeError::Unknown("the replica stopped"))
        };
        let result = timeout_at(deadline, committed).await;
        let result = result.map_err(|_| ProposeError::Unknown("the deadline passed"))??;
        match result {
            Ok(response) => Ok(CommittedCommand {
                index: response.log_id.index(),
                term: **response.log_id.committed_leader_id(),
                outcome: response.data.0.expect("a command has an outcome"),
                leaf: response.data.1,
            }),
            // openraft returns `ForwardToLeader` only before appending the entry. Afterwards it
            // returns `LogEntryDiscarded`.
            Err(ClientWriteError::ForwardToLeader(forward)) => {
                Err(if matches!(forward.reason, ForwardReason::LeaseExpired) {
                    AttemptError::NoLease
                } else {
                    ProposeError::NotLeader { leader: self.other_leader(&forward) }.into()
                })
            }
            Err(ClientWriteError::LogEntryDiscarded(_)) => {
                Err(ProposeError::Unknown("the leadership was lost").into())
            }
            Err(
                ClientWriteError::ChangeMembershipError(_)
                | ClientWriteError::PreconditionFailed(_),
            ) => Err(ProposeError::Unknown("Raft returned an unexpected error").into()),
        }
    }

    /// Whether this node is a newly elected leader that no quorum has acknowledged yet.
    fn is_unconfirmed_leader(&self) -> bool {
        let metrics = self.0.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.state == ServerState::Leader && metrics.last_quorum_acked.is_none()
    }
}
