//! Tests the checks that the gateway applies around any protocol's handler.

use axum::body::Body;
use model_types::{Action, KeyName};

use super::*;
use crate::http::HttpBody;
use crate::listener::ClientInfo;
use crate::requests::Encrypt;
use crate::{AdmittedRequest, CompletedRequest, IncomingRequest, RequestError, ScreenedRequest};

const PROTOCOL_ERROR: GatewayError = GatewayError::UnsupportedByLeader;

async fn serve_failing(
    cluster: &MockCluster,
    token: &str,
    error: fn() -> RequestError<GatewayError>,
) -> CompletedRequest<(), GatewayError> {
    let gateway = cluster.gateway(1);
    let incoming = IncomingRequest {
        protocol: crate::Protocol::Rest,
        action: Action::Encrypt,
        ids: &gateway.request_ids(None),
        client: &ClientInfo::default(),
        credential: Ok(Credential::new(Some(token.as_bytes()), &[])),
    };
    gateway.serve(incoming, |_| async { Err(error()) }).await
}

#[tokio::test]
async fn an_invalid_request_is_audited_only_for_an_authenticated_caller() {
    let cluster = MockCluster::new(Some(2));
    let invalid = || RequestError::Invalid(PROTOCOL_ERROR, Box::default());
    let known = serve_failing(&cluster, TOKEN, invalid).await;
    assert_eq!((known.result, known.receipt.leaf), (Err(PROTOCOL_ERROR), Some(0)));
    let unknown = serve_failing(&cluster, "guess", invalid).await;
    assert_eq!((unknown.result, unknown.receipt.leaf), (Err(Error::Unauthenticated.into()), None));
    assert_eq!(cluster.audit_log(), [(NodeId(2), Action::Encrypt)]);
    assert_eq!(cluster.unauthenticated().len(), 1);
}

#[tokio::test]
async fn a_forwarded_request_returns_the_leaders_receipt() {
    let cluster = MockCluster::new(Some(2));
    let gateway = &cluster.gateway(1);
    let incoming = IncomingRequest::<GatewayError> {
        protocol: crate::Protocol::Rest,
        action: Action::Encrypt,
        ids: &gateway.request_ids(None),
        client: &ClientInfo::default(),
        credential: Ok(request().credential),
    };
    let handler = |screened: ScreenedRequest| async move {
        let (head, body) = axum::http::Request::new(Body::empty()).into_parts();
        let (admitted, _) = screened.admit(gateway, HttpBody::new(&head, body), 0).await?;
        let encrypt = Encrypt { name: KeyName::new("k").unwrap(), items: Vec::new() };
        Ok(gateway.dispatcher().dispatch(&admitted, &encrypt).await?)
    };
    let completed = gateway.serve(incoming, handler).await;
    assert_eq!((completed.result.map(drop), completed.receipt.leaf), (Ok(()), Some(0)));
    assert_eq!(cluster.audit_log(), [(NodeId(2), Action::Encrypt)]);
}

#[tokio::test]
async fn a_panic_in_a_handler_becomes_an_internal_error() {
    let completed = serve_failing(&MockCluster::new(Some(2)), TOKEN, || panic!("a bug")).await;
    assert!(matches!(completed.result, Err(GatewayError::Service(Error::Internal(_)))));
}

#[tokio::test]
async fn admission_for_a_public_action_does_not_cover_other_actions() {
    let cluster = MockCluster::new(Some(2));
    for (action, is_covered) in [(Action::Live, false), (Action::Wrap, true)] {
        let admitted = AdmittedRequest::for_tests(action, request());
        assert_eq!(cluster.dispatcher(1).dispatch(&admitted, &Use {}).await.is_ok(), is_covered);
    }
}

/// Admits a request on node 1, for an action that the mock's old state formats lack.
async fn admit_newer_action(cluster: &MockCluster) -> Result<(), GatewayError> {
    admit(cluster, Action::ShowTransitKey).await
}

async fn admit(cluster: &MockCluster, action: Action) -> Result<(), GatewayError> {
    let gateway = cluster.gateway(1);
    let incoming = IncomingRequest::<GatewayError> {
        protocol: crate::Protocol::Rest,
        action,
        ids: &gateway.request_ids(None),
        client: &ClientInfo::default(),
        credential: Ok(request().credential),
    };
    gateway.serve(incoming, |_| async { Ok(()) }).await.result
}

#[tokio::test]
async fn a_node_that_has_just_joined_catches_up_before_it_checks_the_state_format() {
    let cluster = MockCluster::new(Some(2));
    cluster.lag(1);
    assert_eq!(admit_newer_action(&cluster).await, Ok(()));
}

#[tokio::test]
async fn a_node_without_a_leader_does_not_trust_its_old_state_format() {
    let cluster = MockCluster::new(None);
    cluster.lag(1);
    assert_eq!(admit_newer_action(&cluster).await, Err(Error::NotLeader { leader: None }.into()));
}

#[tokio::test]
async fn an_action_is_rejected_if_the_cluster_has_an_older_state_format() {
    let cluster = MockCluster::new(Some(2));
    cluster.inject_fault(1, Fault::OldFormat);
    let rejection = Error::from(model::Reject::NeedsFormat { needed: 5, current: 3 });
    assert_eq!(admit_newer_action(&cluster).await, Err(rejection.into()));
}

#[tokio::test]
async fn only_probes_are_admitted_before_the_migration() {
    let cluster = MockCluster::new(Some(2));
    cluster.join(1);
    assert_eq!(admit(&cluster, Action::Encrypt).await, Ok(()), "a new node catches up first");

    cluster.inject_fault(1, Fault::NotMigrated);
    for action in Action::ALL.iter().copied() {
        let is_probe = ["live", "ready", "settled", "health"].contains(&&*action.to_string());
        let expected = if is_probe { Ok(()) } else { Err(GatewayError::NotMigrated) };
        assert_eq!(admit(&cluster, action).await, expected, "{action}");
    }
}

#[tokio::test]
async fn a_leader_executes_nothing_before_the_migration() {
    let cluster = MockCluster::new(Some(2));
    cluster.inject_fault(2, Fault::NotMigrated);
    let no_leader = Err(Error::NotLeader { leader: None }.into());
    for node in [1, 2] {
        assert_eq!(cluster.dispatcher(node).send(&request(), &Use {}).await, no_leader);
    }
    assert_eq!(cluster.executed(), []);
    cluster.serve_on_any_node();
    assert_eq!(cluster.dispatcher(1).send(&request(), &Use {}).await, no_leader);
    assert!(cluster.record_messages().is_empty(), "the leader commits no record of a follower");
}
