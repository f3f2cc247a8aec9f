//! Tests operations that a follower computes itself, with `serve_on` set to `any`.

use model_types::Action;

use super::*;
use crate::AdmittedRequest;

fn cluster() -> Arc<MockCluster> {
    let cluster = MockCluster::new(Some(2));
    cluster.serve_on_any_node();
    cluster
}

#[tokio::test]
async fn a_follower_computes_operations_but_forwards_changes_and_dry_runs() {
    let cluster = cluster();
    assert_eq!(send(&cluster, 1, &Use {}).await, Ok(NodeId(1)));
    assert_eq!(send(&cluster, 2, &Use {}).await, Ok(NodeId(2)));
    assert_eq!(send(&cluster, 1, &Change {}).await, Ok(NodeId(2)));
    let dry_run = RequestMetadata { dry_run: true, ..request() };
    assert_eq!(cluster.dispatcher(1).send(&dry_run, &Use {}).await, Err(Error::DryRun.into()));
    assert_eq!(cluster.record_messages(), [[[1]]]);
}

#[tokio::test]
async fn the_leader_serves_what_the_follower_would_reject_in_the_same_attempt() {
    let cluster = cluster();
    cluster.lag(1);
    assert_eq!(send(&cluster, 1, &Use {}).await, Ok(NodeId(2)));
    assert_eq!(cluster.last_context().unwrap().attempt, 1);
    assert!(cluster.record_messages().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_lost_verdict_discards_the_result_and_begins_a_new_attempt() {
    for fault in [Fault::DropsResponses, Fault::Paused] {
        let cluster = cluster();
        cluster.inject_fault(2, fault);
        let fail_over = async {
            tokio::time::sleep(Duration::from_millis(5)).await;
            cluster.set_leader(3);
        };
        let (result, ()) = tokio::join!(send(&cluster, 1, &Use {}), fail_over);
        assert_eq!(result, Ok(NodeId(1)), "{fault:?}");
        assert_eq!(cluster.record_messages().last().unwrap(), &[[2]], "{fault:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn no_result_is_returned_without_a_leader() {
    for fault in [Fault::Dead, Fault::DropsResponses, Fault::Paused] {
        let cluster = cluster();
        cluster.inject_fault(2, fault);
        cluster.set_leader_contact_age(None);
        let result = send(&cluster, 1, &Use {}).await;
        assert_eq!(result, Err(Error::NotLeader { leader: None }.into()), "{fault:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_sends_heartbeats_but_no_response_has_missed_the_deadline() {
    let cluster = cluster();
    cluster.inject_fault(2, Fault::Paused);
    assert_eq!(send(&cluster, 1, &Use {}).await, Err(Error::deadline_passed().into()));
}

#[tokio::test]
async fn concurrent_records_share_a_message_and_each_gets_its_own_verdict() {
    let cluster = cluster();
    let call = async |number: u8, token: &str| {
        let operation = OperationId([number; 16]);
        let credential = Credential::new(Some(token.as_bytes()), &[]);
        let request = AdmittedRequest::for_tests(
            Action::Sign,
            RequestMetadata { credential, operation, ..request() },
        );
        (cluster.dispatcher(1).dispatch(&request, &Use {}).await, request.receipt())
    };
    let results = tokio::join!(call(7, TOKEN), call(8, TOKEN), call(9, "wrong"), call(10, TOKEN));
    let served = |leaf| (Ok(NodeId(1)), Some(leaf));
    let rejected = (Err(Error::Unauthenticated.into()), None);
    assert_eq!(results, (served(7), served(8), rejected, served(10)));
    assert_eq!(cluster.record_messages(), [[vec![1, 1], vec![1], vec![1]]]);
}
