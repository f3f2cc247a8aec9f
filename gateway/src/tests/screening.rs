//! Tests requests from an address that has too many failed logins.

use std::net::{IpAddr, Ipv4Addr};

use tokio::task::JoinSet;

use super::*;

const THROTTLED: Option<IpAddr> = Some(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)));

/// Creates a cluster in which node 2 is the leader, and the address [`THROTTLED`] has reached its
/// limit of failed logins on node 1.
fn throttled_cluster() -> Arc<MockCluster> {
    let cluster = MockCluster::new(Some(2));
    let taken = (0..100)
        .take_while(|_| cluster.dispatcher(1).count_failed_login(THROTTLED).is_ok())
        .count();
    assert_eq!(taken, 20);
    cluster
}

async fn screen(
    cluster: &MockCluster,
    source: Option<IpAddr>,
    token: &str,
) -> Result<(), GatewayError> {
    let credential = || pipeline::Credential::bearer(token.as_bytes());
    cluster.dispatcher(1).screen(source, credential, request().deadline).await
}

#[tokio::test(start_paused = true)]
async fn only_guesses_from_the_throttled_address_are_stopped() {
    let cluster = throttled_cluster();
    assert_eq!(screen(&cluster, THROTTLED, TOKEN).await, Ok(()));
    assert_eq!(screen(&cluster, Some([192, 0, 2, 2].into()), "guess").await, Ok(()));
    assert_eq!(cluster.barriers(), 0, "neither needs the leader");
    assert_eq!(screen(&cluster, THROTTLED, "guess").await, Err(GatewayError::TooManyFailures));
    tokio::time::advance(Duration::from_secs(1)).await;
    assert_eq!(
        screen(&cluster, THROTTLED, "guess").await,
        Ok(()),
        "one guess per second is allowed"
    );
}

#[tokio::test(start_paused = true)]
async fn a_token_that_is_not_yet_replicated_is_accepted() {
    let cluster = throttled_cluster();
    // The second iteration simulates a bearer token that was created just after the node synced
    // with the leader. The node must sync again to find it.
    for barriers in 1..=2 {
        cluster.lag(1);
        assert_eq!(screen(&cluster, THROTTLED, TOKEN).await, Ok(()));
        assert_eq!(cluster.barriers(), barriers);
        tokio::time::advance(Duration::from_millis(1)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_guesses_share_one_read_barrier() {
    let cluster = throttled_cluster();
    let mut guesses = JoinSet::new();
    for _ in 0..50 {
        let cluster = Arc::clone(&cluster);
        guesses.spawn(async move { screen(&cluster, THROTTLED, "guess").await });
    }
    assert_eq!(guesses.join_all().await, vec![Err(GatewayError::TooManyFailures); 50]);
    assert_eq!(cluster.barriers(), 1);
}

#[tokio::test(start_paused = true)]
async fn without_a_leader_screening_uses_the_local_state() {
    let cluster = throttled_cluster();
    cluster.lose_leader();
    assert_eq!(screen(&cluster, THROTTLED, TOKEN).await, Ok(()));
    assert_eq!(screen(&cluster, THROTTLED, "guess").await, Err(GatewayError::TooManyFailures));
}
