//! Tests forwarding to a leader that runs release 0.1 and needs the legacy format.

use super::*;
use crate::LegacyEncoder;
use crate::forwarding::legacy::{AttemptError, LegacyResponse};

#[derive(Debug)]
struct MockLegacyEncoder;

impl LegacyEncoder for MockLegacyEncoder {
    fn encode(&self, request: &RequestMetadata, remaining: Duration) -> Bytes {
        assert_eq!(request.id, "r-1");
        assert!(remaining > Duration::from_secs(4) && remaining < Duration::from_secs(5));
        Bytes::from_static(b"please")
    }

    fn read(&self, response: Bytes) -> Result<LegacyResponse, AttemptError> {
        Ok(LegacyResponse { is_rejection: false, response })
    }
}

#[tokio::test]
async fn a_legacy_leader_gets_the_legacy_format_until_upgraded() {
    let cluster = MockCluster::new(Some(2));
    cluster.inject_fault(2, Fault::Legacy);
    cluster.set_legacy_handler(|_, request| {
        assert_eq!(request, "please");
        Box::pin(async { Ok(Bytes::from_static(b"done")) })
    });
    let request = RequestMetadata { legacy: Some(Arc::new(MockLegacyEncoder)), ..request() };
    for _ in 0..2 {
        let result = cluster.dispatcher(1).send(&request, &Change {}).await;
        let response =
            LegacyResponse { is_rejection: false, response: Bytes::from_static(b"done") };
        assert_eq!(result, Err(GatewayError::LegacyResponse(response)));
    }
    assert_eq!(
        send(&cluster, 3, &Change {}).await,
        Err(GatewayError::UnsupportedByLeader),
        "no legacy encoder"
    );

    // Once all nodes are upgraded, the leader rejects the legacy format.
    cluster.heal();
    assert_eq!(cluster.dispatcher(1).send(&request, &Change {}).await, Ok(NodeId(2)));
    assert_eq!(cluster.executed().len(), 1);
}
