//! Tests a three-node cluster in which node 3 sends false or invalid Raft messages.

use std::time::Duration;

use model_types::NodeId;
use openraft::raft::{TransferLeaderRequest, VoteRequest, VoteResponse};
use transport::{Bytes, CallError, Lane};

use super::commands::switch_format;
use super::test_cluster::{TestCluster, commits, doubted_by, soon, until, within};
use crate::consensus::messages::Message;
use crate::consensus::raft::skip_to_term;
use crate::fencing::promises::Promised;
use crate::fencing::validation::TERM_LEAP_MAX;
use crate::storage::codec::{decode, encode};
use crate::types::{TypeConfig, Vote, log_id};

async fn say(
    cluster: &TestCluster,
    from: u64,
    to: u64,
    message: &Message,
) -> Result<Bytes, CallError> {
    let (address, request) = (cluster.address(to), encode(message).into());
    cluster.peers(from).call(to, &address, Lane::Raft, request, soon()).await
}

/// Whether node 3 obtains a vote by claiming to be the target of a leadership transfer.
async fn gets_vote(cluster: &TestCluster, of: u64, term: u64) -> Result<bool, CallError> {
    let (vote, last_log_id) = (Vote::new(term, 3), Some(log_id(term, 1 << 40)));
    let request = Message::Vote(VoteRequest { vote, last_log_id, leadership_transfer: true });
    let answer = say(cluster, 3, of, &request).await?;
    Ok(decode::<VoteResponse<TypeConfig>>(&answer).expect("an answer").vote_granted)
}

fn voted_in(term: u64) -> Message {
    Message::Remind(Promised { vote: Some(Vote::new(term, 3)), ..Promised::default() })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_of_all_terms_is_not_believed() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster.form().await;
    for node in [1, 2] {
        let refused = gets_vote(&cluster, node, u64::MAX).await.expect_err("it is refused");
        assert!(refused.to_string().contains("more than 2^32 above"), "{refused}");
        say(&cluster, 3, node, &voted_in(u64::MAX)).await.expect("the node responds");
        assert_eq!(doubted_by(&cluster.replica(node)), None);
    }
    // An implausibly high term must also be rejected when it arrives in a response.
    skip_to_term(&replicas[2].0.raft, u64::MAX / 2).await.expect("it runs");
    for number in 1..=20 {
        commits(&replicas[..2], number).await;
    }
    assert!(replicas[..2].iter().all(|replica| replica.status().term < TERM_LEAP_MAX));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_whose_terms_were_driven_apart_elect_a_leader_again() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster.form().await;
    within(10, cluster.stop(3)).await;
    skip_to_term(&replicas[1].0.raft, 2 * TERM_LEAP_MAX).await.expect("it runs");
    commits(&replicas[..2], 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_counts_only_for_whom_the_leader_named() {
    let mut cluster = TestCluster::new(3);
    // Use a long leader lease, so that it does not expire on a busy test machine.
    cluster.adjust = |config| config.election_max = Duration::from_secs(5);
    let replicas = cluster.form().await;
    let index =
        replicas[0].propose(switch_format(4), soon()).await.expect("the proposal commits").index;
    replicas[1].applied(index, soon()).await.expect("it is applied");
    let term = replicas[0].status().term;
    let named = TransferLeaderRequest::new(Vote::new_committed(term, 3), 3, None);
    let by_itself = Message::TransferLeader(named);
    for node in [1, 2] {
        say(&cluster, 3, node, &by_itself).await.expect("the node responds");
        assert!(
            !gets_vote(&cluster, node, term + 1).await.expect("the node responds"),
            "node {node}"
        );
        assert_eq!(cluster.replica(node).status().term, term);
    }
    replicas[0].transfer_leader(NodeId(3), soon()).await.expect("leadership is transferred");
    assert_eq!(replicas[2].status().term, term + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_false_reminder_ends_neither_a_follower_nor_the_leader() {
    for node in [2, 1] {
        let mut cluster = TestCluster::new(3);
        let replicas = cluster.form().await;
        let told = cluster.replica(node);
        say(&cluster, 3, node, &voted_in(1000)).await.expect("the node responds");
        until("the fence is lifted", || doubted_by(&told).is_none()).await;
        assert!(
            !gets_vote(&cluster, node, 1000).await.expect("the node responds"),
            "in a told term"
        );
        within(10, cluster.stop(3)).await;
        commits(&replicas[..2], 1).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_in_doubt_gives_no_vote_and_a_second_word_ends_it() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster.form().await;
    within(10, cluster.stop(3)).await;
    say(&cluster, 3, 2, &voted_in(1000)).await.expect("the node responds");
    let refused = gets_vote(&cluster, 2, 2000).await.expect_err("it does not vote");
    assert!(refused.to_string().contains("is fenced"), "{refused}");
    say(&cluster, 1, 2, &voted_in(1000)).await.expect("the node responds");
    let why = within(10, replicas[1].fatal()).await;
    assert!(why.contains("Node 1 says so, and node 3 knows"), "{why}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_does_not_speak_as_another() {
    let mut cluster = TestCluster::new(3);
    cluster.form().await;
    let as_second = Message::Vote(VoteRequest::new(Vote::new(9, 2), None));
    let refused = say(&cluster, 3, 1, &as_second).await.expect_err("it is refused");
    assert!(refused.to_string().contains("node 3 claims to be node 2"), "{refused}");
}
