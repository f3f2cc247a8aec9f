//! Starts an election without the random timeout when the leader's process is gone.
//!
//! A follower normally waits for the leader's lease and then for a random election timeout. If its
//! connection to a silent leader has ended and a new one is refused, it waits only for the lease.
//! The election itself is an ordinary one with a pre-vote, so every voter still denies it while it
//! hears from a leader (docs/internals/adr/0008-election-timeout.md).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::{VoteRequest, VoteResponse};
use tokio::time::{Instant, sleep, sleep_until};

use crate::consensus::leader_contact::LeaderContact;
use crate::consensus::network::RaftTransport;
use crate::consensus::raft::{Raft, is_quorum};
use crate::metrics::RAFT_EARLY_ELECTIONS;
use crate::types::{LogId, TypeConfig, Vote};

/// The pause between attempts to reach a silent leader.
const PROBE_INTERVAL: Duration = Duration::from_millis(20);
/// The pause between rounds of asking the voters whether the leader's lease has ended for them.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

pub(crate) struct EarlyElection {
    pub(crate) raft: Raft,
    pub(crate) network: RaftTransport,
    pub(crate) contact: Arc<LeaderContact>,
    pub(crate) may_campaign: Arc<AtomicBool>,
    /// How long a voter denies votes after the leader's last message.
    pub(crate) lease: Duration,
    /// The shortest election timeout. After the lease and this time, openraft campaigns by itself.
    pub(crate) election_min: Duration,
}

/// The leader that this voter follows, and its last message.
#[derive(PartialEq)]
struct FollowedLeader {
    own_id: u64,
    vote: Vote,
    heard_at: Instant,
    /// The cluster's voters: one set, or two during joint consensus.
    voters: Vec<BTreeSet<u64>>,
}

impl EarlyElection {
    /// Watches the leader until Raft's runtime stops.
    pub(crate) async fn run(self) {
        loop {
            let mut role = self.raft.server_metrics();
            if role.wait_until(|it| !it.state.is_leader()).await.is_err() {
                return;
            }
            let Some(leader) = self.followed_leader() else {
                sleep(self.lease / 2).await;
                continue;
            };
            let probe_at = leader.heard_at + self.lease / 2;
            if Instant::now() < probe_at {
                sleep_until(probe_at).await;
                continue;
            }
            let leader_id = leader.vote.leader_id().voted_for;
            if self.network.refuses_connections(leader_id, self.lease / 2).await
                && self.wait_for_quorum(&leader).await
            {
                tracing::info!(leader = leader_id, "the leader's process is gone: campaigning");
                RAFT_EARLY_ELECTIONS.inc();
                // This fails only if Raft has stopped.
                let _ = self.raft.trigger().elect(true).await;
                sleep(self.election_min).await;
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// Returns `None` if this node is not a voter that follows a leader and may campaign, or if the
    /// leader has been silent for so long that the ordinary timeout applies.
    fn followed_leader(&self) -> Option<FollowedLeader> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let heard_at = self.contact.last_message_from(metrics.current_leader?)?;
        let applies = metrics.state.is_follower()
            && self.may_campaign.load(Ordering::Relaxed)
            && heard_at.elapsed() < self.lease + self.election_min;
        applies.then(|| FollowedLeader {
            own_id: metrics.id,
            vote: metrics.vote,
            heard_at,
            voters: metrics.membership_config.membership().get_joint_config().clone(),
        })
    }

    /// Waits until it is this node's turn and a quorum would vote for it. Returns `false` if a
    /// leader or another candidate appears first.
    async fn wait_for_quorum(&self, leader: &FollowedLeader) -> bool {
        // Voters deny a pre-vote during the lease, but their responses show how long their logs are.
        let responses = self.poll_voters(leader, self.lease / 4, |_| false).await;
        let logs = responses.into_iter().map(|(voter, it)| (voter, it.last_log_id)).collect();
        let turn = self.election_min / 4 * rank(leader.own_id, &logs);
        sleep_until(leader.heard_at + self.lease + turn).await;

        let would_win = |responses: &BTreeMap<u64, VoteResponse<TypeConfig>>| {
            let grants = |voter: &u64| responses.get(voter).is_some_and(|it| it.vote_granted);
            grants(&leader.own_id) && is_quorum(&leader.voters, grants)
        };
        let is_unchanged = || self.followed_leader().as_ref() == Some(leader);
        while is_unchanged() {
            if would_win(&self.poll_voters(leader, self.election_min, would_win).await) {
                return is_unchanged();
            }
            sleep(POLL_INTERVAL).await;
        }
        false
    }

    /// Sends a pre-vote, which changes nothing, to all voters including this one. Returns the
    /// responses once they are enough, or all have arrived or timed out.
    async fn poll_voters(
        &self,
        leader: &FollowedLeader,
        time_limit: Duration,
        is_enough: impl Fn(&BTreeMap<u64, VoteResponse<TypeConfig>>) -> bool,
    ) -> BTreeMap<u64, VoteResponse<TypeConfig>> {
        let last_log_id = self.raft.data_metrics().borrow_watched().last_log;
        let vote = Vote::new(leader.vote.leader_id().term + 1, leader.own_id);
        let poll = async |voter: u64| {
            let request = VoteRequest::new(vote, last_log_id);
            let response = if voter == leader.own_id {
                self.raft.pre_vote(request).await.ok()
            } else {
                self.network.request_pre_vote(voter, request, time_limit).await
            };
            response.map(|response| (voter, response))
        };
        let voters: BTreeSet<u64> = leader.voters.iter().flatten().copied().collect();
        let mut polls: FuturesUnordered<_> = voters.into_iter().map(poll).collect();
        let mut responses = BTreeMap::new();
        while !is_enough(&responses)
            && let Some(response) = polls.next().await
        {
            responses.extend(response);
        }
        responses
    }
}

/// Returns how many voters should campaign before `own_id`: those with a longer log, or an equal
/// log and a lower id. Campaigning at the same time would split the vote.
fn rank(own_id: u64, logs: &BTreeMap<u64, Option<LogId>>) -> u32 {
    let own = (logs.get(&own_id).copied().flatten(), Reverse(own_id));
    logs.iter().map(|(voter, log)| u32::from((*log, Reverse(*voter)) > own)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::log_id;

    #[test]
    fn the_longest_log_goes_first_and_then_the_lowest_id() {
        let logs = [(2, log_id(3, 10)), (3, log_id(3, 11)), (4, log_id(3, 10)), (5, log_id(2, 12))];
        let logs = logs.into_iter().map(|(voter, log)| (voter, Some(log))).collect();
        assert_eq!([2, 3, 4, 5].map(|voter| rank(voter, &logs)), [1, 0, 2, 3]);
    }
}
