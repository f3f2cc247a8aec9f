//! Tests which requests are traced, and how their spans are connected.

use axum::body::Body;
use model_types::Action;
use outbound::{Span, SpanQueue};
use tokio::sync::mpsc::Receiver;

use super::*;
use crate::http::HttpBody;
use crate::listener::ClientInfo;
use crate::{
    IncomingRequest, Protocol, RequestError, RequestMonitor, ScreenedRequest, TraceParent, Tracer,
};

const CALLER: TraceParent = TraceParent { trace_id: [7; 16], span_id: std::num::NonZeroU64::MIN };

fn traced_cluster(leader: Option<u64>, sample: f64) -> (Arc<MockCluster>, Receiver<Span>) {
    let cluster = MockCluster::new(leader);
    let (queue, spans) = SpanQueue::channel();
    cluster.monitor.set(RequestMonitor::new(None, Some(Tracer { sample, queue }))).unwrap();
    (cluster, spans)
}

fn drain(spans: &mut Receiver<Span>) -> Vec<Span> {
    std::iter::from_fn(|| spans.try_recv().ok()).collect()
}

/// Sends a request to node 1, whose handler awaits `first` and hides its errors as the REST API does.
async fn serve(
    cluster: &MockCluster,
    trace_parent: Option<TraceParent>,
    first: impl Future<Output = ()>,
) {
    let gateway = &cluster.gateway(1);
    let incoming = IncomingRequest::<GatewayError> {
        protocol: Protocol::Rest,
        action: Action::Wrap,
        ids: &gateway.request_ids(None),
        client: &ClientInfo { trace_parent, ..ClientInfo::default() },
        credential: Ok(request().credential),
    };
    let handler = |screened: ScreenedRequest| async move {
        first.await;
        let (head, body) = axum::http::Request::new(Body::empty()).into_parts();
        let (admitted, _) = screened.admit(gateway, HttpBody::new(&head, body), 0).await?;
        gateway.dispatcher().dispatch(&admitted, &Use {}).await.map_err(RequestError::Other)
    };
    Box::pin(gateway.serve(incoming, handler)).await;
}

#[tokio::test]
async fn a_trace_continues_from_the_caller_to_the_leader() {
    let (cluster, mut spans) = traced_cluster(Some(2), 1.0);
    serve(&cluster, Some(CALLER), async {}).await;
    let spans = drain(&mut spans);
    let [leader, follower, forward] = &spans[..] else { panic!("{spans:?}") };
    assert!(spans.iter().all(|span| span.trace_id == CALLER.trace_id && !span.has_failed));
    assert_eq!(follower.parent_id, Some(CALLER.span_id.get()));
    assert_eq!((forward.name, forward.parent_id), ("forward", Some(follower.id)));
    assert_eq!(leader.parent_id, Some(forward.id));
}

#[tokio::test]
async fn a_request_inside_another_shares_its_trace() {
    let (cluster, mut spans) = traced_cluster(Some(2), 1.0);
    serve(&cluster, None, Box::pin(serve(&cluster, None, async {}))).await;
    let spans = drain(&mut spans);
    assert_eq!(spans.len(), 5, "one request, two forwards and two on the leader");
    assert!(spans.iter().all(|span| span.trace_id == spans[0].trace_id));
}

#[tokio::test]
async fn the_node_samples_its_share_whatever_the_trace_id() {
    // The middle range is seven standard deviations wide on each side.
    for (sample, expected) in [(0.0, 0..=0), (0.25, 40..=160), (1.0, 400..=400)] {
        let (cluster, mut spans) = traced_cluster(Some(2), sample);
        for _ in 0..400 {
            serve(&cluster, Some(CALLER), async {}).await;
        }
        let sampled = drain(&mut spans).len().div_ceil(3);
        assert!(expected.contains(&sampled), "{sampled} at {sample}");
        let context = cluster.last_context().unwrap();
        assert_eq!(context.origin.hints.trace_id, Some(CALLER.trace_id), "for the audit log");
    }
}

#[tokio::test(start_paused = true)]
async fn failed_and_cancelled_requests_are_reported_with_their_last_stage() {
    for (leader, outcome, stage) in
        [(None, "no_leader", "leader_wait"), (Some(2), "cancelled", "forward")]
    {
        let (cluster, mut spans) = traced_cluster(leader, 1.0);
        cluster.inject_fault(2, Fault::Paused);
        let _ = tokio::time::timeout(LEADER_WAIT * 2, serve(&cluster, None, async {})).await;
        let spans = drain(&mut spans);
        assert!(spans[0].has_failed);
        assert!(spans[0].attributes.contains(&("strongroom.outcome", outcome.into())), "{spans:?}");
        assert_eq!(spans.last().unwrap().name, stage);
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_connection_counts_as_failover_before_a_new_leader_is_known() {
    let (cluster, mut spans) = traced_cluster(Some(2), 1.0);
    cluster.inject_fault(2, Fault::Dead);
    serve(&cluster, None, async {}).await;
    let stages: Vec<_> = drain(&mut spans).iter().map(|span| span.name).collect();
    assert!(stages.contains(&"leader_wait") && !stages.contains(&"forward"), "{stages:?}");
}
