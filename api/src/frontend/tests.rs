//! Tests the REST front end and the gateway's security checks against a mock three-node cluster.

mod callers;
mod paths;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use axum::Router;
use bytes::Bytes;
use gateway::testing::{Change, Fault, MockCluster, MockNode, Read, TOKEN, Use};
use gateway::{Credential, UNAUTHENTICATED_BODY_BUDGET};
use http_body_util::BodyExt;
use model_types::{Action, NodeId};
use pipeline::Error;
use tower::ServiceExt;

use super::*;
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;
use crate::routes::route::{get, post};
use crate::routes::table::RouteTable;

/// Builds a request without parameters or a body, ready to pass to a handler.
pub(crate) fn call() -> RestRequest {
    let request = gateway::testing::admitted_request(Action::RotateKey);
    let route = post("/v1/x", Action::RotateKey, "X");
    RestRequest::new(&route, request, ChangeHeaders::default(), Pairs::new(), None, Bytes::new())
        .unwrap()
}

#[test]
fn the_target_omits_scheme_and_host() {
    for uri in ["/v1/keys?page_size=1", "https://n2:8443/v1/keys?page_size=1"] {
        assert_eq!(path_and_query(&uri.parse().unwrap()), "/v1/keys?page_size=1", "{uri}");
    }
}

fn served_by(node: NodeId) -> HandlerResult {
    Ok(Reply::json(&serde_json::json!({ "by": node.0 }))?.with_revision(7))
}

async fn change(dispatcher: Dispatcher<MockNode>, call: RestRequest) -> HandlerResult {
    served_by(dispatcher.dispatch(&call.request, &Change {}).await?)
}

async fn crypto_operation(dispatcher: Dispatcher<MockNode>, call: RestRequest) -> HandlerResult {
    served_by(dispatcher.dispatch(&call.request, &Use {}).await?)
}

async fn read(dispatcher: Dispatcher<MockNode>, call: RestRequest) -> HandlerResult {
    served_by(dispatcher.dispatch(&call.request, &Read {}).await?)
}

async fn whoami(dispatcher: Dispatcher<MockNode>, _: RestRequest) -> HandlerResult {
    served_by(dispatcher.node_id())
}

async fn echo(_: Dispatcher<MockNode>, call: RestRequest) -> HandlerResult {
    let body: BTreeMap<String, String> = call.json()?;
    Reply::json(&body)
}

/// A mock login handler that succeeds only with a client certificate.
async fn log_in(dispatcher: Dispatcher<MockNode>, call: RestRequest) -> HandlerResult {
    let is_certificate = matches!(call.request.credential, Credential::Certificates(_));
    if is_certificate {
        served_by(dispatcher.node_id())
    } else {
        Err(Error::Unauthenticated.into())
    }
}

/// A mock cluster with a REST router for each of its three nodes.
struct TestNodes {
    cluster: Arc<MockCluster>,
    routers: BTreeMap<u64, Router>,
}

fn nodes(leader: u64) -> Arc<TestNodes> {
    let cluster = MockCluster::new(Some(leader));
    let routers: BTreeMap<u64, Router> =
        (1..=3).map(|id| (id, router(cluster.gateway(id)))).collect();
    Arc::new(TestNodes { cluster, routers })
}

fn router(gateway: Gateway<MockNode>) -> Router {
    RouteTable::default()
        .on(post("/v1/keys/{name}/rotate", Action::RotateKey, "A change"), change)
        .on(post("/v1/use", Action::Encrypt, "An operation"), crypto_operation)
        .on(get("/v1/read", Action::ListKeys, "A read"), read)
        .on(post("/v1/echo", Action::CreateKey, "An echo"), echo)
        .on(get("/v1/stale", Action::ShowKey, "A read that may be stale"), whoami)
        .on(post("/v1/auth/login", Action::Login, "A login"), log_in)
        .on(get("/v1/sys/who", Action::Live, "A public probe"), whoami)
        .router(RestFrontend::new(gateway))
}

impl TestNodes {
    async fn call(&self, node: u64, call: &str) -> TestResponse {
        self.send(node, request(call)).await
    }

    async fn send(&self, node: u64, request: Request) -> TestResponse {
        let response = self.routers[&node].clone().oneshot(request).await.unwrap();
        let (parts, body) = response.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        let body = serde_json::from_slice(&body).unwrap_or_default();
        TestResponse { status: parts.status, headers: parts.headers, body }
    }
}

#[derive(Debug)]
struct TestResponse {
    status: StatusCode,
    headers: HeaderMap,
    body: serde_json::Value,
}

impl TestResponse {
    fn is(&self, status: u16, code: &str) -> bool {
        self.status == status && self.body["code"] == code
    }
}

fn request(call: &str) -> Request {
    let (method, target) = call.split_once(' ').unwrap();
    Request::builder()
        .method(method)
        .uri(target)
        .header("authorization", format!("Bearer {TOKEN}"))
        .header("x-request-id", "r-1")
        .body(Body::empty())
        .unwrap()
}

const CHANGE: &str = "POST /v1/keys/a/rotate";

#[tokio::test]
async fn any_node_serves_any_call() {
    let nodes = nodes(2);
    for node in 1..=3 {
        for call in [CHANGE, "POST /v1/namespaces/default/keys/a/rotate", "GET /v1/read"] {
            let response = nodes.call(node, call).await;
            assert_eq!(
                (response.status.as_u16(), &response.body["by"]),
                (200, &2.into()),
                "{response:?}"
            );
            assert_eq!(response.headers["x-request-id"], "r-1");
            assert_eq!(response.headers["x-strongroom-node"], node.to_string());
            assert_eq!(response.headers["etag"], "\"7\"");
        }
        let response = nodes.call(node, "GET /v1/stale?consistency=stale").await;
        assert_eq!(response.body["by"], node, "a stale read must not be forwarded");
        assert_eq!(nodes.call(node, "GET /v1/sys/who").await.body["by"], node);
        let response = nodes.call(node, "POST /v1/use?dry_run=true").await;
        assert_eq!(response.body, serde_json::json!({ "dry_run": true }));
    }
    assert_eq!(nodes.cluster.executed().len(), 9);
}

#[tokio::test]
async fn only_authenticated_callers_get_validation_errors() {
    let nodes = nodes(2);
    for node in 1..=3 {
        for call in ["POST /v1/use?dryrun=true", "POST /v1/namespaces/_system/keys/a/rotate"] {
            let mut guessed = request(call);
            let guess = HeaderValue::from_static("Bearer guess");
            guessed.headers_mut().insert("authorization", guess);
            let response = nodes.send(node, guessed).await;
            assert!(response.is(401, "unauthenticated"), "{call}: {response:?}");
        }
        for (token, status, code) in [(TOKEN, 400, "malformed"), ("guess", 401, "unauthenticated")]
        {
            let mut request = request(CHANGE);
            let token = HeaderValue::try_from(format!("Bearer {token}")).unwrap();
            request.headers_mut().insert("authorization", token);
            request.headers_mut().insert("if-match", HeaderValue::from_static("17"));
            let response = nodes.send(node, request).await;
            assert!(response.is(status, code), "{response:?}");
        }
    }
    assert!(nodes.cluster.executed().is_empty());
}

#[tokio::test]
async fn no_forward_header_redirects_to_the_leader() {
    let nodes = nodes(2);
    let with = |target| {
        let mut request = request(target);
        request.headers_mut().insert(wire::header::NO_FORWARD, HeaderValue::from_static("1"));
        request
    };
    let response = nodes.send(1, with("GET /v1/read?consistency=linearizable")).await;
    assert_eq!(response.status, 307);
    let location = "https://node-2:8443/v1/read?consistency=linearizable";
    assert_eq!(response.headers["location"], location);
    assert_eq!(nodes.send(2, with("GET /v1/read")).await.status, 200);
    // Imitate most HTTP clients, which drop the `Authorization` header when they follow a redirect.
    let mut followed = request("GET /v1/read");
    followed.headers_mut().remove("authorization");
    let response = nodes.send(2, followed).await;
    let detail = response.body["detail"].as_str().unwrap_or_default();
    assert!(response.is(401, "unauthenticated") && detail.contains("redirect"), "{response:?}");
}

/// Responses to authenticated callers must carry `AuthenticatedMarker`, which tells the listener to
/// give their connections a longer idle timeout.
#[tokio::test]
async fn responses_mark_authenticated_connections() {
    let nodes = nodes(2);
    for (call, token, etag, is_known) in [
        (CHANGE, TOKEN, "\"1\"", true),
        ("GET /v1/read", TOKEN, "\"7\"", true),
        ("POST /v1/use?dry_run=true", TOKEN, "", true),
        ("GET /v1/read", "guess", "", false),
        ("GET /v1/sys/who", TOKEN, "", false),
        ("GET /v1/nowhere", TOKEN, "", false),
    ] {
        for node in [1, 2] {
            let mut request = request(call);
            let headers = request.headers_mut();
            headers.insert("authorization", format!("Bearer {token}").try_into().unwrap());
            if !etag.is_empty() {
                headers.insert("if-none-match", HeaderValue::from_static(etag));
            }
            let response = nodes.routers[&node].clone().oneshot(request).await.unwrap();
            let is_marked = response.extensions().get::<AuthenticatedMarker>().is_some();
            assert_eq!(is_marked, is_known, "{call} by {token}: {}", response.status());
        }
    }
}

#[tokio::test]
async fn unroutable_and_anonymous_requests_are_rejected() {
    let nodes = nodes(2);
    let response = nodes.call(1, "GET /v1/nowhere").await;
    assert!(response.is(404, "not_found") && response.body["request_id"] == "r-1", "{response:?}");
    assert_eq!(response.headers["x-strongroom-node"], "1");
    let response = nodes.call(1, "DELETE /v1/keys/a/rotate").await;
    assert!(
        response.is(405, "method_not_allowed") && response.headers["allow"] == "POST",
        "{response:?}"
    );
    assert!(nodes.call(1, "POST /v1/namespaces/_system/keys/a/rotate").await.is(404, "not_found"));
    assert!(nodes.call(1, "POST /v1/use?dryrun=true").await.is(400, "malformed"));

    let mut anonymous = request(CHANGE);
    anonymous.headers_mut().remove("authorization");
    let response = nodes.send(1, anonymous).await;
    assert!(
        response.is(401, "unauthenticated") && response.headers["www-authenticate"] == "Bearer"
    );
    assert!(nodes.cluster.executed().is_empty());
}

#[tokio::test]
async fn unauthenticated_bodies_share_a_memory_budget() {
    let nodes = nodes(2);
    let unauthenticated = || {
        let mut request = request("POST /v1/echo").map(|_| Body::new(StalledBody));
        let headers = request.headers_mut();
        headers.insert("authorization", HeaderValue::from_static("Bearer guess"));
        headers.insert("content-length", HeaderValue::from(wire::BODY_MAX));
        request
    };
    let mut uploads = tokio::task::JoinSet::new();
    for _ in 0..=UNAUTHENTICATED_BODY_BUDGET / wire::BODY_MAX {
        let nodes = Arc::clone(&nodes);
        let request = unauthenticated();
        uploads.spawn(async move { nodes.send(1, request).await });
    }
    let response = uploads.join_next().await.unwrap().unwrap();
    assert!(response.is(429, "rate_limited"), "{response:?}");
    assert_eq!(
        nodes.call(1, CHANGE).await.status,
        200,
        "authenticated callers must still be served"
    );
    uploads.shutdown().await;
}

/// A body that never arrives.
struct StalledBody;

impl hyper::body::Body for StalledBody {
    type Data = Bytes;
    type Error = std::convert::Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        _: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<Result<hyper::body::Frame<Bytes>, Self::Error>>> {
        std::task::Poll::Pending
    }
}

#[tokio::test(start_paused = true)]
async fn a_stalled_body_returns_408() {
    let response = nodes(2).send(2, request("POST /v1/echo").map(|_| Body::new(StalledBody))).await;
    assert!(response.is(408, "malformed"), "{response:?}");
}

#[tokio::test]
async fn bodies_are_json_and_bounded() {
    let nodes = nodes(2);
    let with = |media_type: &'static str, body: String| {
        let mut request = request("POST /v1/echo").map(|_| Body::from(body));
        let headers = request.headers_mut();
        headers.insert("content-type", HeaderValue::from_static(media_type));
        request
    };
    for node in 1..=3 {
        let response = nodes.send(node, with("application/json", r#"{"a":"b"}"#.into())).await;
        assert_eq!(response.body, serde_json::json!({ "a": "b" }));
        let response = nodes.send(node, with("application/json", r#"{"a":5}"#.into())).await;
        assert!(response.is(400, "malformed"), "{response:?}");
        let response = nodes.send(node, with("text/plain", "{}".into())).await;
        assert!(response.is(415, "unsupported_media_type"), "{response:?}");
        let long = format!(r#"{{"a":"{}"}}"#, "b".repeat(wire::BODY_MAX));
        let response = nodes.send(node, with("application/json", long)).await;
        assert!(response.is(413, "too_large"), "{response:?}");
    }
}
