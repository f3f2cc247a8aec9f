//! Proposing a command: from an encoded command to what applying it answered.
//!
//! Retries only what is definitely not in the log. What to do about an unknown outcome is the
//! caller's decision.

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

/// A command that is in the log of a quorum and was applied here.
#[derive(Clone, Debug, PartialEq)]
pub struct Committed {
    pub index: u64,
    pub term: u64,
    pub outcome: Outcome,
    /// The leaf of the audit log that records it.
    pub leaf: Option<u64>,
}

/// Why one attempt failed.
enum Refused {
    /// Definite: this node leads, but no quorum has confirmed that lately.
    NoLease,
    Final(ProposeError),
}

impl From<ProposeError> for Refused {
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
    ) -> Result<Committed, ProposeError> {
        let term = self.leading().map_err(|leader| ProposeError::NotLeader { leader })?;
        self.propose_in_term(term, command, deadline).await
    }

    /// As [`Replica::propose`], but only if this node still leads in `term`, the term in which the
    /// command was decided.
    pub fn propose_in_term(
        &self,
        term: u64,
        command: Command,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Committed, ProposeError>> {
        Box::pin(async move {
            const RETRY_INTERVAL: Duration = Duration::from_millis(5);
            let proposal = Proposal(command.to_bytes());
            // A follower cannot judge the quorum's disk space; it reports `NotLeader` below.
            let (budget, is_record) = (&self.0.budget, command.change.is_record());
            let admits = || {
                (!is_record || budget.has_room_for_uses())
                    && budget.admit_change(
                        is_record || command.change.may_use_reserve(),
                        proposal.0.len() as u64,
                    )
            };
            if self.leading().is_ok() && !admits() {
                return Err(ProposeError::StorageFull);
            }
            let _proposing = self.0.proposing.read().await;
            loop {
                // Read before the attempt: a quorum may answer right after the refusal.
                let new = self.is_new();
                match self.propose_once(term, proposal.clone(), deadline).await {
                    // A newly elected leader accepts nothing until a quorum has answered it.
                    Err(Refused::NoLease) if new && Instant::now() < deadline => {
                        sleep(RETRY_INTERVAL).await;
                    }
                    Err(Refused::NoLease) => return Err(ProposeError::NotLeader { leader: None }),
                    Err(Refused::Final(error)) => return Err(error),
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
    ) -> Result<Committed, Refused> {
        let (responder, answer) = ProgressResponder::complete_only();
        let committed = async {
            let write = self.0.raft.write(proposal).responder(responder);
            let queued = write.with_leader(CommittedLeader::from(term)).await;
            // Raft's queue is closed: the command was not taken.
            queued.map_err(|_| ProposeError::Stopped)?;
            answer.await.map_err(|_| ProposeError::Unknown("the replica stopped"))
        };
        let answer = timeout_at(deadline, committed).await;
        let answer = answer.map_err(|_| ProposeError::Unknown("the deadline passed"))??;
        match answer {
            Ok(response) => Ok(Committed {
                index: response.log_id.index(),
                term: **response.log_id.committed_leader_id(),
                outcome: response.data.0.expect("a command has an outcome"),
                leaf: response.data.1,
            }),
            // openraft answers this only before it appends; afterwards it answers
            // `LogEntryDiscarded`.
            Err(ClientWriteError::ForwardToLeader(forward)) => {
                Err(if matches!(forward.reason, ForwardReason::LeaseExpired) {
                    Refused::NoLease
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
            ) => Err(ProposeError::Unknown("raft answered for another request").into()),
        }
    }

    /// Whether this node leads and no quorum has answered it yet.
    fn is_new(&self) -> bool {
        let metrics = self.0.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.state == ServerState::Leader && metrics.last_quorum_acked.is_none()
    }
}
