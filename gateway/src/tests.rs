//! Tests admission and dispatch against a mock three-node cluster.

mod admission;
mod follower;
mod retries;
pub(crate) mod rng;
mod screening;
mod traces;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use model_types::{Namespace, NodeId, OperationId};
use pipeline::{Error, Precondition, RequestOrigin};
use tokio::time::Instant;

use crate::erased::TypedRequest;
use crate::forwarding::envelope;
use crate::testing::{
    Change, CutOff, Fault, LEADER_WAIT, MakeSecret, MockCluster, MockNode, Once, Panics, Read,
    RevokeOwnToken, Status, TOKEN, UnknownToLeader, Use,
};
use crate::{Credential, GatewayError, REQUEST_PREFIX, RequestMetadata, Routing};

pub(crate) fn request() -> RequestMetadata {
    RequestMetadata {
        credential: Credential::Bearer(TOKEN.as_bytes().to_vec().into()),
        source: Some([192, 0, 2, 1].into()),
        is_forwarded: true,

        id: "r-1".into(),
        operation: OperationId([1; 16]),
        namespace: Namespace::new("payments").unwrap(),
        deadline: Instant::now() + Duration::from_secs(5),
        dry_run: false,
        precondition: Precondition::default(),
        idempotency: None,
        stale: false,
        routing: Routing::Leader,
        original: None,
        reason: None,
        hints: pipeline::ProtocolHints::default(),
    }
}

type SendResult = Result<NodeId, GatewayError>;

async fn send(
    cluster: &MockCluster,
    node: u64,
    typed: &impl TypedRequest<MockNode, Response = NodeId>,
) -> SendResult {
    cluster.dispatcher(node).send(&request(), typed).await
}

async fn wait_for_first_request(cluster: &MockCluster) {
    while cluster.executed().is_empty() {
        tokio::task::yield_now().await;
    }
}

#[test]
fn the_message_prefixes_are_unique() {
    let prefixes = [
        1,
        cluster_service::MESSAGE_PREFIX,
        cluster_service::RPC_PREFIX,
        REQUEST_PREFIX,
        audit_service::AUDIT_MESSAGE_PREFIX,
        crate::AUDIT_RECORDS_PREFIX,
    ];
    assert!(prefixes.is_sorted_by(|a, b| a < b), "{prefixes:?}");
}

#[tokio::test]
async fn credential_and_origin_reach_the_leader() {
    let cluster = MockCluster::new(Some(2));
    for node in [1, 2] {
        assert_eq!(send(&cluster, node, &Change {}).await, Ok(NodeId(2)));
        let sent = request();
        let received = cluster.last_context().unwrap();
        let digest = crypto::sha256(TOKEN.as_bytes());
        assert_eq!(received.credential, pipeline::Credential::Bearer { digest });
        assert_eq!(
            received.origin,
            RequestOrigin {
                gateway_node: NodeId(node),
                source: sent.source,
                is_forwarded: true,
                ..RequestOrigin::default()
            }
        );
        assert_eq!((received.request_id, received.namespace), (sent.id, sent.namespace));
    }
}
