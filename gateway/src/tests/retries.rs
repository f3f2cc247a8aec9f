//! Tests retries when the leader changes, is unreachable or loses responses.

use model_types::Action;

use super::*;

const NO_LEADER: SendResult = Err(GatewayError::Service(Error::NotLeader { leader: None }));
const UNKNOWN: SendResult = Err(GatewayError::Service(Error::OutcomeUnknown));

fn dry() -> RequestMetadata {
    RequestMetadata { dry_run: true, ..request() }
}

#[tokio::test]
async fn any_node_serves_any_request() {
    let cluster = MockCluster::new(Some(2));
    for node in 1..=3 {
        assert_eq!(send(&cluster, node, &Change {}).await, Ok(NodeId(2)));
        assert_eq!(send(&cluster, node, &Use {}).await, Ok(NodeId(2)));
        assert_eq!(cluster.dispatcher(node).send(&dry(), &Use {}).await, Err(Error::DryRun.into()));
    }
    assert_eq!(cluster.executed().len(), 6);
}

#[tokio::test]
async fn an_unsupported_request_is_not_executed() {
    let cluster = MockCluster::new(Some(2));
    assert_eq!(
        send(&cluster, 1, &UnknownToLeader {}).await,
        Err(GatewayError::UnsupportedByLeader)
    );
    assert!(cluster.executed().is_empty());
}

#[tokio::test]
async fn a_change_is_retried_with_the_same_operation_id() {
    let cluster = MockCluster::new(Some(2));
    cluster.inject_fault(2, Fault::DropsResponses);
    let (result, ()) = tokio::join!(send(&cluster, 1, &Change {}), async {
        wait_for_first_request(&cluster).await;
        cluster.set_leader(3);
    });
    assert_eq!(result, Ok(NodeId(3)));
    let done = cluster.executed();
    assert!(done.len() >= 2 && done.last().unwrap().0 == NodeId(3));
    assert!(done.iter().all(|(_, operation)| *operation == done[0].1), "{done:?}");
}

#[tokio::test]
async fn an_error_after_a_lost_response_becomes_outcome_unknown() {
    async fn result(
        request: RequestMetadata,
        typed: impl TypedRequest<MockNode, Response = NodeId>,
    ) -> (SendResult, SendResult) {
        let cluster = MockCluster::new(Some(2));
        cluster.inject_fault(2, Fault::DropsResponses);
        let (first, ()) = tokio::join!(cluster.dispatcher(1).send(&request, &typed), async {
            wait_for_first_request(&cluster).await;
            cluster.set_leader(3);
        });
        (first, cluster.dispatcher(1).send(&request, &typed).await)
    }
    let unauthenticated: SendResult = Err(Error::Unauthenticated.into());
    // The first request revokes its own token and loses the response, so its retry fails
    // authentication and the outcome is unknown. The second request needs no retry, and gets the
    // plain authentication error.
    assert_eq!(result(request(), RevokeOwnToken {}).await, (UNKNOWN, unauthenticated.clone()));
    assert_eq!(result(dry(), RevokeOwnToken {}).await.0, unauthenticated);
    let done: SendResult = Err(Error::AlreadyDone { id: "7f".into() }.into());
    assert_eq!(result(request(), MakeSecret {}).await.0, done);
}

#[tokio::test(start_paused = true)]
async fn a_response_in_transit_survives_a_leadership_transfer() {
    let cluster = MockCluster::new(Some(2));
    cluster.inject_fault(2, Fault::DelaysResponses);
    // The new leader would reject a second attempt, which would leave the outcome unknown.
    let (result, ()) = tokio::join!(send(&cluster, 1, &RevokeOwnToken {}), async {
        wait_for_first_request(&cluster).await;
        cluster.set_leader(3);
    });
    assert_eq!(result, Ok(NodeId(2)));
}

#[tokio::test]
async fn a_panic_fails_the_request_without_a_retry() {
    let cluster = MockCluster::new(Some(2));
    for node in [1, 2] {
        let result = send(&cluster, node, &Panics {}).await;
        assert!(matches!(result, Err(GatewayError::Service(Error::Internal(_)))), "{result:?}");
    }
    assert_eq!(cluster.executed().len(), 2);
}

#[tokio::test]
async fn a_new_leader_wakes_waiting_requests() {
    let cluster = MockCluster::new(None);
    let started_at = Instant::now();
    let (result, ()) = tokio::join!(send(&cluster, 1, &Use {}), async { cluster.set_leader(3) });
    assert_eq!(result, Ok(NodeId(3)));
    assert!(started_at.elapsed() < LEADER_WAIT, "{:?}", started_at.elapsed());
}

#[tokio::test]
async fn a_request_moves_from_a_paused_leader_to_the_new_one() {
    let cluster = MockCluster::new(Some(2));
    cluster.inject_fault(2, Fault::Paused);
    let (result, ()) = tokio::join!(send(&cluster, 1, &Change {}), async {
        tokio::task::yield_now().await;
        cluster.set_leader(1);
    });
    assert_eq!(result, Ok(NodeId(1)));
}

#[tokio::test]
async fn errors_distinguish_no_leader_from_outcome_unknown() {
    assert_eq!(send(&MockCluster::new(None), 1, &Change {}).await, NO_LEADER);

    let dead = MockCluster::new(Some(2));
    dead.inject_fault(2, Fault::Dead);
    assert_eq!(send(&dead, 1, &Change {}).await, NO_LEADER);
    assert!(dead.executed().is_empty());

    let lossy = MockCluster::new(Some(2));
    lossy.inject_fault(2, Fault::DropsResponses);
    assert_eq!(send(&lossy, 1, &Change {}).await, UNKNOWN);
    assert_eq!(send(&lossy, 1, &Use {}).await, NO_LEADER);
    assert_eq!(lossy.dispatcher(1).send(&dry(), &Change {}).await, NO_LEADER);
    let before = lossy.executed().len();
    assert_eq!(send(&lossy, 1, &Once {}).await, UNKNOWN);
    assert_eq!(lossy.executed().len(), before + 1, "a non-idempotent request must not be retried");
}

#[tokio::test]
async fn a_partitioned_leader_counts_against_the_wait_budget() {
    let cluster = MockCluster::new(Some(1));
    let started_at = Instant::now();
    assert_eq!(send(&cluster, 1, &CutOff {}).await, NO_LEADER);
    assert!(started_at.elapsed() < LEADER_WAIT * 2, "{:?}", started_at.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_slow_rejection_leaves_time_for_a_leadership_transfer() {
    for node in [1, 2, 3] {
        let cluster = MockCluster::new(Some(1));
        let (result, ()) = tokio::join!(send(&cluster, node, &CutOff {}), async {
            tokio::time::sleep(LEADER_WAIT * 5 / 4).await;
            cluster.set_leader(3);
        });
        assert_eq!(result, Ok(NodeId(3)), "through node {node}");
    }
}

#[tokio::test]
async fn redirect_routing_returns_the_leaders_address() {
    let cluster = MockCluster::new(Some(2));
    let redirect = RequestMetadata { routing: Routing::Redirect, ..request() };
    let address = "node-2:8443".to_owned();
    assert_eq!(
        cluster.dispatcher(1).send(&redirect, &Use {}).await,
        Err(GatewayError::Redirect { address })
    );
    assert_eq!(cluster.dispatcher(2).send(&redirect, &Use {}).await, Ok(NodeId(2)));
}

#[tokio::test]
async fn a_forwarded_request_goes_no_further() {
    let cluster = MockCluster::new(Some(2));
    let request = request();
    let body = TypedRequest::<MockNode>::erase(&Use {}).0;
    let context = request.context(Action::Encrypt, NodeId(3));
    let payload = envelope::encode_request(&request, body, &context, Instant::now());
    let response =
        envelope::serve_forwarded(cluster.dispatcher(1).node(), NodeId(3), payload).await;
    let response = envelope::decode_response(body, &response, &mut None).unwrap().unwrap();
    assert!(matches!(response, Err(Error::NotLeader { .. })));
    assert!(cluster.executed().is_empty());
}

/// A truncated forwarded request is rejected without a panic.
#[tokio::test]
async fn a_truncated_request_is_not_executed() {
    let cluster = MockCluster::new(Some(2));
    let dispatcher = cluster.dispatcher(2);
    let context = request().context(Action::RotateKey, NodeId(1));
    let payload =
        envelope::encode_request::<MockNode>(&request(), &Change {}, &context, Instant::now());
    for cut in 0..payload.len() {
        envelope::serve_forwarded(dispatcher.node(), NodeId(1), payload.slice(..cut)).await;
    }
    assert!(cluster.executed().is_empty());
    let response = envelope::serve_forwarded(dispatcher.node(), NodeId(1), Bytes::new()).await;
    let not_served = envelope::decode_response::<MockNode>(&Change {}, &response, &mut None);
    assert!(not_served.unwrap().is_none());
    envelope::serve_forwarded(dispatcher.node(), NodeId(1), payload).await;
    assert_eq!(cluster.executed().len(), 1);
}

/// A node must stop serving stale reads after too long without a leader, because it does not learn
/// about revoked credentials.
#[tokio::test]
async fn a_partitioned_node_stops_serving_stale_reads() {
    let cluster = MockCluster::new(Some(2));
    let stale = RequestMetadata { stale: true, ..request() };
    let seconds = |seconds| Some(Duration::from_secs(seconds));
    let served = Ok(NodeId(2));
    for (age, expected) in
        [(seconds(9), served.clone()), (seconds(10), NO_LEADER), (None, NO_LEADER)]
    {
        cluster.set_leader_contact_age(age);
        assert_eq!(cluster.dispatcher(2).send(&stale, &Read {}).await, expected, "{age:?}");
        assert_eq!(
            cluster.dispatcher(2).send(&stale, &Status {}).await,
            served,
            "the cluster status has no age limit"
        );
    }
}
