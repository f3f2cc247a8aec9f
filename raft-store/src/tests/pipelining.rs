//! Tests that a leader overlaps its requests to distant followers, and that their order holds.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::sleep;
use transport::Bytes;

use super::commands::{create_key, has_key, switch_format};
use super::test_cluster::{TestCluster, fenced_by, test_deadline, wait_until};
use crate::consensus::messages::RaftMessage;
use crate::storage::codec::decode;
use crate::{Config, Replica};

const ROUND_TRIP: Duration = Duration::from_millis(40);
const KEYS: u64 = 40;

/// How many requests the followers have received with a position, and how many of them overlapped.
/// A leader sends a loss report when it concludes that a follower has lost entries.
#[derive(Default)]
struct Traffic {
    ordered: AtomicUsize,
    overlapping: AtomicUsize,
    loss_reports: AtomicUsize,
}

/// Forms a cluster on a network on which every second overlapping request overtakes its predecessor.
async fn distant_cluster(format: u16) -> (TestCluster, Vec<Replica>, Arc<Traffic>) {
    let mut cluster = TestCluster::in_memory(3);
    // A busy machine must not cause an election.
    cluster.adjust = |config: &mut Config| {
        config.election_min = Duration::from_secs(2);
        config.election_max = Duration::from_secs(4);
    };
    let traffic = Arc::<Traffic>::default();
    let seen = Arc::clone(&traffic);
    cluster.extra_delay = Arc::new(move |request: &Bytes| {
        let message = decode(request);
        let is_loss_report = matches!(message, Ok(RaftMessage::CheckPromises(_)));
        seen.loss_reports.fetch_add(usize::from(is_loss_report), Ordering::Relaxed);
        let Ok(RaftMessage::OrderedAppend(position, _)) = message else {
            return Duration::ZERO;
        };
        seen.ordered.fetch_add(1, Ordering::Relaxed);
        seen.overlapping.fetch_add(usize::from(position.offset > 0), Ordering::Relaxed);
        if position.offset % 2 == 0 { ROUND_TRIP } else { Duration::ZERO }
    });
    cluster.delay(ROUND_TRIP);
    let replicas = cluster.form().await;
    let switched = replicas[0].propose(switch_format(format), test_deadline()).await;
    switched.expect("the proposal commits").outcome.expect("the format is switched");
    (cluster, replicas, traffic)
}

/// Proposes keys several times in each round trip, and waits until `replicas` have them all.
async fn create_keys(replicas: &[Replica], first: u64) {
    let mut proposals = JoinSet::new();
    for number in first..first + KEYS {
        let leader = replicas[0].clone();
        proposals.spawn(async move { leader.propose(create_key(number), test_deadline()).await });
        sleep(ROUND_TRIP / 8).await;
    }
    for committed in proposals.join_all().await {
        committed.expect("the proposal commits").outcome.expect("the key is created");
    }
    let has_all = |replica: &Replica| {
        (first..first + KEYS).all(|number| replica.read(|view| has_key(view, number)))
    };
    wait_until("every replica has the keys", || replicas.iter().all(has_all)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_that_overtake_each_other_fence_no_follower() {
    let (mut cluster, mut replicas, traffic) = distant_cluster(model::FORMAT_7).await;
    let leader = replicas[0].clone();
    wait_until("the leader knows the distance", || leader.pipelined_round_trip().is_some()).await;
    assert!(leader.pipelined_round_trip() >= Some(ROUND_TRIP));
    create_keys(&replicas, 1).await;
    assert!(traffic.overlapping.load(Ordering::Relaxed) > 0);

    // A follower that restarts forgets the position of the next request.
    drop(replicas.pop());
    let restart = async {
        sleep(ROUND_TRIP).await;
        cluster.stop(3).await;
        cluster.open(3).await.expect("the follower restarts").0
    };
    let ((), restarted) = tokio::join!(create_keys(&replicas, 100), restart);
    replicas.push(restarted);
    create_keys(&replicas, 200).await;
    assert_eq!(replicas.iter().map(fenced_by).collect::<Vec<_>>(), [None; 3]);
    assert_eq!(traffic.loss_reports.load(Ordering::Relaxed), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_do_not_overlap_while_an_earlier_release_may_be_a_member() {
    let (_cluster, replicas, traffic) = distant_cluster(model::FORMAT_7 - 1).await;
    create_keys(&replicas, 1).await;
    assert_eq!(traffic.ordered.load(Ordering::Relaxed), 0);
    assert_eq!(replicas[0].pipelined_round_trip(), None);
}
