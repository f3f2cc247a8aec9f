//! The door among three nodes in one process, which know one action of each kind.

mod callers;
mod paths;

use std::collections::BTreeMap;
use std::pin::Pin;

use axum::Router;
use bytes::Bytes;
use gateway::testing::{Change, Cluster, Fault, Member, Read, TOKEN, Use};
use http_body_util::BodyExt;
use model_types::{Action, NodeId};
use pipeline::Precondition;
use tower::ServiceExt;

use super::body::STRANGERS_BODIES;
use super::*;
use crate::older::serve_forwarded;
use crate::reply::Reply;
use crate::route::{get, post};
use crate::table::Table;

/// A call of which only the request around it matters.
pub(crate) fn call() -> Call {
    let headers = Headers {
        trace: Trace::default(),
        credential: Credential::Digest([1; 32]),
        source: None,
        is_forwarded: false,
        request_id: "r-1".into(),
        operation: OperationId([1; 16]),
        precondition: Precondition::default(),
        idempotency_key: None,
        deadline: Instant::now() + Duration::from_secs(5),
    };
    let route = post("/v1/x", Action::RotateKey, "X");
    Call::new(&route, &headers, Pairs::new(), None, Bytes::new()).unwrap()
}

#[test]
fn a_target_names_no_server() {
    for uri in ["/v1/keys?page_size=1", "https://n2:8443/v1/keys?page_size=1"] {
        assert_eq!(target(&uri.parse().unwrap()), "/v1/keys?page_size=1", "{uri}");
    }
}

fn by(node: NodeId) -> Answer {
    Ok(Reply::json(&serde_json::json!({ "by": node.0 }))?.at(7))
}

async fn change(edge: Edge<Member>, call: Call) -> Answer {
    by(edge.ask(&call.request, &Change {}).await?)
}

async fn make_use(edge: Edge<Member>, call: Call) -> Answer {
    by(edge.ask(&call.request, &Use {}).await?)
}

async fn read(edge: Edge<Member>, call: Call) -> Answer {
    by(edge.ask(&call.request, &Read {}).await?)
}

async fn whoami(edge: Edge<Member>, _: Call) -> Answer {
    by(edge.node().id())
}

async fn echo(_: Edge<Member>, call: Call) -> Answer {
    let body: BTreeMap<String, String> = call.json()?;
    Reply::json(&body)
}

/// As a login by certificate does, it goes by the credential of the request.
async fn log_in(edge: Edge<Member>, call: Call) -> Answer {
    let is_certificate = matches!(call.request.credential, Credential::Certificates(_));
    if is_certificate { by(edge.node().id()) } else { Err(Error::Unauthenticated.into()) }
}

/// The doors of three nodes.
struct Doors {
    cluster: Arc<Cluster>,
    routers: BTreeMap<u64, Router>,
}

fn doors(leader: u64) -> Arc<Doors> {
    let cluster = Cluster::new(Some(leader));
    let routers: BTreeMap<u64, Router> = (1..=3).map(|id| (id, router(cluster.edge(id)))).collect();
    let older = routers.clone();
    cluster.answer_older(move |to, request| {
        let travels = String::from_utf8_lossy(&request).contains(TOKEN);
        assert!(!travels, "an older member is shown a digest");
        let router = older[&to.0].clone();
        Box::pin(async move { Ok(serve_forwarded(&router, request).await) })
    });
    Arc::new(Doors { cluster, routers })
}

fn router(edge: &Edge<Member>) -> Router {
    Table::default()
        .on(post("/v1/keys/{name}/rotate", Action::RotateKey, "A change"), change)
        .on(post("/v1/use", Action::Encrypt, "A use"), make_use)
        .on(get("/v1/read", Action::ListKeys, "A read"), read)
        .on(post("/v1/echo", Action::CreateKey, "What came"), echo)
        .on(get("/v1/stale", Action::ShowKey, "A read that may be stale"), whoami)
        .on(post("/v1/auth/login", Action::Login, "A login"), log_in)
        .on(get("/v1/sys/who", Action::Live, "Of the node"), whoami)
        .router(Door::new(edge.clone(), Duration::from_secs(5)))
}

impl Doors {
    async fn ask(&self, node: u64, call: &str) -> Told {
        self.send(node, request(call)).await
    }

    async fn send(&self, node: u64, request: Request) -> Told {
        let response = self.routers[&node].clone().oneshot(request).await.unwrap();
        let (parts, body) = response.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        let body = serde_json::from_slice(&body).unwrap_or_default();
        Told { status: parts.status, headers: parts.headers, body }
    }
}

#[derive(Debug)]
struct Told {
    status: StatusCode,
    headers: HeaderMap,
    body: serde_json::Value,
}

impl Told {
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
    let doors = doors(2);
    for node in 1..=3 {
        for call in [CHANGE, "POST /v1/namespaces/default/keys/a/rotate", "GET /v1/read"] {
            let told = doors.ask(node, call).await;
            assert_eq!((told.status.as_u16(), &told.body["by"]), (200, &2.into()), "{told:?}");
            assert_eq!(told.headers["x-request-id"], "r-1");
            assert_eq!(told.headers["x-strongroom-node"], node.to_string());
            assert_eq!(told.headers["etag"], "\"7\"");
        }
        let told = doors.ask(node, "GET /v1/stale?consistency=stale").await;
        assert_eq!(told.body["by"], node, "a stale read stays");
        assert_eq!(doors.ask(node, "GET /v1/sys/who").await.body["by"], node);
        let told = doors.ask(node, "POST /v1/use?dry_run=true").await;
        assert_eq!(told.body, serde_json::json!({ "dry_run": true }));
    }
    assert_eq!(doors.cluster.done().len(), 9);
}

#[tokio::test]
async fn a_member_with_an_older_program_asks_and_is_asked() {
    let doors = doors(2);
    doors.cluster.strike(2, Fault::Older);
    let told = doors.ask(1, CHANGE).await;
    assert_eq!((told.status.as_u16(), &told.body["by"]), (200, &2.into()), "{told:?}");
    assert_eq!(told.headers["etag"], "\"7\"");
    assert!(doors.ask(1, "POST /v1/use?dryrun=true").await.is(400, "malformed"));
    let told = doors.ask(1, "POST /v1/use?dry_run=true").await;
    assert_eq!(told.body, serde_json::json!({ "dry_run": true }));
    doors.cluster.lose_leader();
    let told = doors.ask(1, CHANGE).await;
    assert!(told.is(503, "no_leader") && told.headers.contains_key("retry-after"), "{told:?}");
    assert_eq!(doors.cluster.done().len(), 1);
}

#[tokio::test]
async fn only_known_callers_learn_what_is_wrong_with_their_request() {
    let doors = doors(2);
    for node in 1..=3 {
        for call in ["POST /v1/use?dryrun=true", "POST /v1/namespaces/_system/keys/a/rotate"] {
            let mut guessed = request(call);
            let guess = HeaderValue::from_static("Bearer guess");
            guessed.headers_mut().insert("authorization", guess);
            let told = doors.send(node, guessed).await;
            assert!(told.is(401, "unauthenticated"), "{call}: {told:?}");
        }
        for (token, status, code) in [(TOKEN, 400, "malformed"), ("guess", 401, "unauthenticated")]
        {
            let mut request = request(CHANGE);
            let token = HeaderValue::try_from(format!("Bearer {token}")).unwrap();
            request.headers_mut().insert("authorization", token);
            request.headers_mut().insert("if-match", HeaderValue::from_static("17"));
            let told = doors.send(node, request).await;
            assert!(told.is(status, code), "{told:?}");
        }
    }
    assert!(doors.cluster.done().is_empty());
}

#[tokio::test]
async fn a_caller_may_ask_to_be_sent_to_the_leader() {
    let doors = doors(2);
    let with = |target| {
        let mut request = request(target);
        request.headers_mut().insert(wire::header::NO_FORWARD, HeaderValue::from_static("1"));
        request
    };
    let told = doors.send(1, with("GET /v1/read?consistency=linearizable")).await;
    assert_eq!(told.status, 307);
    let location = "https://node-2:8443/v1/read?consistency=linearizable";
    assert_eq!(told.headers["location"], location);
    assert_eq!(doors.send(2, with("GET /v1/read")).await.status, 200);
    // Most clients that follow it leave the token behind.
    let mut followed = request("GET /v1/read");
    followed.headers_mut().remove("authorization");
    let told = doors.send(2, followed).await;
    let detail = told.body["detail"].as_str().unwrap_or_default();
    assert!(told.is(401, "unauthenticated") && detail.contains("redirect"), "{told:?}");
}

/// Connections of callers who are known may idle for longer.
#[tokio::test]
async fn a_connection_is_told_whose_caller_is_known() {
    let doors = doors(2);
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
            let response = doors.routers[&node].clone().oneshot(request).await.unwrap();
            let found = response.extensions().get::<Known>().is_some();
            assert_eq!(found, is_known, "{call} by {token}: {}", response.status());
        }
    }
}

#[tokio::test]
async fn what_can_not_be_served_is_refused_at_the_door() {
    let doors = doors(2);
    let told = doors.ask(1, "GET /v1/nowhere").await;
    assert!(told.is(404, "not_found") && told.body["request_id"] == "r-1", "{told:?}");
    assert_eq!(told.headers["x-strongroom-node"], "1");
    let told = doors.ask(1, "DELETE /v1/keys/a/rotate").await;
    assert!(told.is(405, "method_not_allowed") && told.headers["allow"] == "POST", "{told:?}");
    assert!(doors.ask(1, "POST /v1/namespaces/_system/keys/a/rotate").await.is(404, "not_found"));
    assert!(doors.ask(1, "POST /v1/use?dryrun=true").await.is(400, "malformed"));

    let mut anonymous = request(CHANGE);
    anonymous.headers_mut().remove("authorization");
    let told = doors.send(1, anonymous).await;
    assert!(told.is(401, "unauthenticated") && told.headers["www-authenticate"] == "Bearer");
    assert!(doors.cluster.done().is_empty());
}

#[tokio::test]
async fn strangers_have_a_node_hold_no_more_than_their_share() {
    let doors = doors(2);
    let stranger = || {
        let mut request = request("POST /v1/echo").map(|_| Body::new(Stalled));
        let headers = request.headers_mut();
        headers.insert("authorization", HeaderValue::from_static("Bearer guess"));
        headers.insert("content-length", HeaderValue::from(wire::BODY_MAX));
        request
    };
    let mut held = tokio::task::JoinSet::new();
    for _ in 0..=STRANGERS_BODIES / wire::BODY_MAX {
        let (doors, request) = (Arc::clone(&doors), stranger());
        held.spawn(async move { doors.send(1, request).await });
    }
    let told = held.join_next().await.unwrap().unwrap();
    assert!(told.is(429, "rate_limited"), "{told:?}");
    assert_eq!(doors.ask(1, CHANGE).await.status, 200, "those who are known go on");
    held.shutdown().await;
}

/// A body that never arrives.
struct Stalled;

impl hyper::body::Body for Stalled {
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
async fn a_body_that_does_not_arrive_may_be_sent_again() {
    let told = doors(2).send(2, request("POST /v1/echo").map(|_| Body::new(Stalled))).await;
    assert!(told.is(408, "malformed"), "{told:?}");
}

#[tokio::test]
async fn bodies_are_json_and_bounded() {
    let doors = doors(2);
    let with = |media_type: &'static str, body: String| {
        let mut request = request("POST /v1/echo").map(|_| Body::from(body));
        let headers = request.headers_mut();
        headers.insert("content-type", HeaderValue::from_static(media_type));
        request
    };
    for node in 1..=3 {
        let told = doors.send(node, with("application/json", r#"{"a":"b"}"#.into())).await;
        assert_eq!(told.body, serde_json::json!({ "a": "b" }));
        let told = doors.send(node, with("application/json", r#"{"a":5}"#.into())).await;
        assert!(told.is(400, "malformed"), "{told:?}");
        let told = doors.send(node, with("text/plain", "{}".into())).await;
        assert!(told.is(415, "unsupported_media_type"), "{told:?}");
        let long = format!(r#"{{"a":"{}"}}"#, "b".repeat(wire::BODY_MAX));
        let told = doors.send(node, with("application/json", long)).await;
        assert!(told.is(413, "too_large"), "{told:?}");
    }
}
