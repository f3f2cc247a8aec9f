//! The edge among three nodes in one process.

mod older;
mod screen;
mod search;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use model_types::{Namespace, NodeId, OperationId};
use pipeline::{Error, Origin, Precondition};
use tokio::time::Instant;

use crate::node::Ask;
use crate::testing::{
    Change, Cluster, CutOff, Fault, MakeSecret, Member, Once, PATIENCE, Panics, Read, Spend,
    Status, TOKEN, Unheard, Use,
};
use crate::{ASK_PREFIX, Credential, Reach, Refusal, Request, forwarded};

pub(crate) fn request() -> Request {
    Request {
        trace: pipeline::Trace::default(),
        credential: Credential::Bearer(TOKEN.as_bytes().to_vec().into()),
        source: Some([192, 0, 2, 1].into()),
        is_forwarded: true,
        signed: Some(vec![200; 3]),
        id: "r-1".into(),
        operation: OperationId([1; 16]),
        namespace: Namespace::new("payments").unwrap(),
        deadline: Instant::now() + Duration::from_secs(5),
        dry_run: false,
        precondition: Precondition::default(),
        idempotency: None,
        stale: false,
        reach: Reach::Leader,
        older: None,
    }
}

type Told = Result<NodeId, Refusal>;

async fn ask(cluster: &Cluster, node: u64, ask: &impl Ask<Member, Answer = NodeId>) -> Told {
    cluster.edge(node).ask(&request(), ask).await
}

async fn done_once(cluster: &Cluster) {
    while cluster.done().is_empty() {
        tokio::task::yield_now().await;
    }
}

#[test]
fn the_first_byte_is_no_older_one() {
    assert!(
        ![1, cluster_service::LANE_PREFIX, cluster_service::ERRAND_PREFIX].contains(&ASK_PREFIX)
    );
}

#[tokio::test]
async fn what_a_caller_showed_travels_with_the_request() {
    let cluster = Cluster::new(Some(2));
    for node in [1, 2] {
        assert_eq!(ask(&cluster, node, &Change {}).await, Ok(NodeId(2)));
        let (sent, came) = (request(), cluster.last().unwrap());
        let digest = crypto::sha256(TOKEN.as_bytes());
        assert_eq!(came.credential, pipeline::Credential::Bearer { digest });
        assert_eq!(
            came.origin,
            Origin {
                edge: NodeId(node),
                source: sent.source,
                is_forwarded: true,
                signed: sent.signed
            }
        );
        assert_eq!((came.request_id, came.namespace), (sent.id, sent.namespace));
    }
}
