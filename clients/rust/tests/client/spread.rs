//! Tests clients that spread their operations over the nodes.

use futures_util::future::join_all;

use super::*;

async fn encrypt(client: &Client) {
    let response = client.send(Request::usage("/v1/keys/k/encrypt")).await.unwrap();
    assert!(response.status.is_success());
}

#[tokio::test]
async fn only_operations_are_spread_and_only_on_request() {
    let first = MockNode::start(&[MockReply::Keys]).await;
    let second = MockNode::start(&[MockReply::Keys]).await;
    let counts = || (first.requests().len(), second.requests().len());
    let plain = client(&[&first, &second], &[]);
    encrypt(&plain).await;
    encrypt(&plain).await;
    assert_eq!(counts(), (2, 0));

    let spreading = plain.with_load_balancing();
    encrypt(&spreading).await;
    encrypt(&spreading.in_namespace("other")).await;
    assert_eq!(counts(), (3, 1));

    for request in [Request::get("/v1/keys/k"), Request::usage("/v1/explain")] {
        spreading.send(request.clone()).await.unwrap();
        spreading.send(request).await.unwrap();
    }
    assert_eq!(counts(), (7, 1));
}

#[tokio::test]
async fn a_failed_node_is_avoided() {
    for failure in [MockReply::Hang, MockReply::HangUp, MockReply::Problem(Code::NoLeader)] {
        let failed = MockNode::start(&[failure]).await;
        let healthy = MockNode::start(&[MockReply::Keys]).await;
        let client = client(&[&failed, &healthy], &[]).with_load_balancing();
        encrypt(&client).await;
        join_all((0..6).map(|_| encrypt(&client))).await;
        // On a slow machine, the time for one more attempt may have come.
        assert!((1..=2).contains(&failed.requests().len()), "{failure:?}");
    }
}
