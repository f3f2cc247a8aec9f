//! Tests a three-node cluster in which node 3 sends false or invalid Raft messages.

use std::time::Duration;

use model_types::NodeId;
use openraft::raft::{TransferLeaderRequest, VoteRequest};
use transport::{Bytes, CallError, Channel};

use super::commands::switch_format;
use super::test_cluster::{
    TestCluster, commit_with_retry, fenced_by, test_deadline, wait_until, with_timeout,
};
use crate::consensus::messages::{RaftMessage, VoteReply, VoteRpc};
use crate::consensus::raft::skip_to_term;
use crate::fencing::promises::PeerPromises;
use crate::fencing::validation::TERM_JUMP_MAX;
use crate::storage::codec::{decode, encode};
use crate::types::{Vote, log_id};

async fn send_message(
    cluster: &TestCluster,
    from: u64,
    to: u64,
    message: &RaftMessage,
) -> Result<Bytes, CallError> {
    let address = cluster.address(to);
    let request = encode(message).into();
    cluster.peers(from).call(to, &address, Channel::Raft, request, test_deadline()).await
}

/// Whether node 3 obtains a vote by claiming to be the target of a leadership transfer.
async fn gets_vote(cluster: &TestCluster, voter: u64, term: u64) -> Result<bool, CallError> {
    let vote = Vote::new(term, 3);
    let last_log_id = Some(log_id(term, 1 << 40));
    let request = RaftMessage::Vote(VoteRpc { vote, last_log_id, leadership_transfer: true });
    let response = send_message(cluster, 3, voter, &request).await?;
    Ok(decode::<VoteReply>(&response).expect("the response decodes").vote_granted)
}

fn voted_in(term: u64) -> RaftMessage {
    RaftMessage::CheckPromises(PeerPromises {
        vote: Some(Vote::new(term, 3)),
        ..PeerPromises::default()
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn maximum_term_is_rejected() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster.form().await;
    for node in [1, 2] {
        let rejected =
            gets_vote(&cluster, node, u64::MAX).await.expect_err("the message is rejected");
        assert!(rejected.to_string().contains("more than 2^32 above"), "{rejected}");
        send_message(&cluster, 3, node, &voted_in(u64::MAX)).await.expect("the node responds");
        assert_eq!(fenced_by(&cluster.replica(node)), None);
    }
    // An implausibly high term must also be rejected when it arrives in a response.
    skip_to_term(&replicas[2].0.raft, u64::MAX / 2).await.expect("the node is running");
    for number in 1..=20 {
        commit_with_retry(&replicas[..2], number).await;
    }
    assert!(replicas[..2].iter().all(|replica| replica.status().term < TERM_JUMP_MAX));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_whose_terms_were_driven_apart_elect_a_leader_again() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster.form().await;
    with_timeout(10, cluster.stop(3)).await;
    skip_to_term(&replicas[1].0.raft, 2 * TERM_JUMP_MAX).await.expect("the node is running");
    commit_with_retry(&replicas[..2], 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_chosen_target_may_claim_a_transfer() {
    let mut cluster = TestCluster::new(3);
    // Use a long leader lease, so that it does not expire on a busy test machine.
    cluster.adjust = |config| config.election_max = Duration::from_secs(5);
    let replicas = cluster.form().await;
    let index = replicas[0]
        .propose(switch_format(4), test_deadline())
        .await
        .expect("the proposal commits")
        .index;
    replicas[1].wait_applied(index, test_deadline()).await.expect("the entry is applied");
    let term = replicas[0].status().term;
    let transfer = TransferLeaderRequest::new(Vote::new_committed(term, 3), 3, None);
    let self_transfer = RaftMessage::TransferLeader(transfer.into());
    for node in [1, 2] {
        send_message(&cluster, 3, node, &self_transfer).await.expect("the node responds");
        assert!(
            !gets_vote(&cluster, node, term + 1).await.expect("the node responds"),
            "node {node}"
        );
        assert_eq!(cluster.replica(node).status().term, term);
    }
    replicas[0]
        .transfer_leader(NodeId(3), test_deadline())
        .await
        .expect("leadership is transferred");
    assert_eq!(replicas[2].status().term, term + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_false_loss_report_stops_no_node() {
    for node in [2, 1] {
        let mut cluster = TestCluster::new(3);
        let replicas = cluster.form().await;
        let target = cluster.replica(node);
        send_message(&cluster, 3, node, &voted_in(1000)).await.expect("the node responds");
        wait_until("the fence is lifted", || fenced_by(&target).is_none()).await;
        assert!(
            !gets_vote(&cluster, node, 1000).await.expect("the node responds"),
            "the node must not vote again in the reported term"
        );
        with_timeout(10, cluster.stop(3)).await;
        commit_with_retry(&replicas[..2], 1).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fenced_node_does_not_vote_and_stops_on_a_second_report() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster.form().await;
    with_timeout(10, cluster.stop(3)).await;
    send_message(&cluster, 3, 2, &voted_in(1000)).await.expect("the node responds");
    let rejected = gets_vote(&cluster, 2, 2000).await.expect_err("a fenced node does not vote");
    assert!(rejected.to_string().contains("is fenced"), "{rejected}");
    send_message(&cluster, 1, 2, &voted_in(1000)).await.expect("the node responds");
    let reason = with_timeout(10, replicas[1].fatal()).await;
    assert!(reason.contains("according to node 1 and node 3"), "{reason}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_cannot_impersonate_another() {
    let mut cluster = TestCluster::new(3);
    cluster.form().await;
    let forged_vote = RaftMessage::Vote(VoteRequest::new(Vote::new(9, 2), None).into());
    let rejected =
        send_message(&cluster, 3, 1, &forged_vote).await.expect_err("the message is rejected");
    assert!(rejected.to_string().contains("node 3 claims to be node 2"), "{rejected}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lease_does_not_keep_a_node_from_skipping_terms() {
    for node in [1, 2] {
        let mut cluster = TestCluster::new(3);
        cluster.adjust = |config| config.election_max = Duration::from_mins(5);
        cluster.form().await;
        let raft = &cluster.replica(node).0.raft;
        for term in [1000, 500] {
            skip_to_term(raft, term).await.expect("the node is running");
            let vote = raft.with_raft_state(|state| *state.vote_ref()).await.unwrap();
            assert!(vote.leader_id().term >= 1000, "node {node}: {vote}");
        }
    }
}
