//! Tests the client against mock nodes that fail in scripted ways.

mod envelopes;
mod go_away;
mod proxy;
mod renewal;
mod spread;

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::{Client, Error, Repeat, Request};
use futures_util::FutureExt;
use http::{HeaderMap, Method, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::server::danger::ClientCertVerifier;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;
use wire::{Code, CreateKey, Problem};

/// A mock node's reaction to one request. Each mock node is given a list of these, and repeats the
/// last one forever.
#[derive(Clone, Copy, Debug, PartialEq)]
enum MockReply {
    Health,
    Problem(Code),
    /// A proxy in front of the node responds with this status.
    Proxy(u16),
    /// Responds with the 429 that follows many failed authentications.
    AuthThrottled,
    Keys,
    /// Creates, decrypts and rewraps data keys.
    DataKeys,
    /// Returns a one-hour session whose token is `s` followed by the request number.
    Session,
    /// Sends an HTTP/2 GOAWAY frame that names this stream as the last one processed.
    GoAway(u8),
    HangUp,
    Hang,
    InvalidJson,
}

#[derive(Clone, Debug)]
struct RecordedRequest {
    /// The sequence number of the TCP connection that carried the request.
    connection: usize,
    method: Method,
    path: String,
    headers: HeaderMap,
    body: Bytes,
}

struct MockNode {
    address: String,
    ca: String,
    requests: Arc<Mutex<Vec<RecordedRequest>>>,
    task: JoinHandle<()>,
}

impl Drop for MockNode {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl MockNode {
    async fn start(script: &[MockReply]) -> Self {
        Self::verifying(script, Arc::new(rustls::server::NoClientAuth)).await
    }

    async fn verifying(script: &[MockReply], clients: Arc<dyn ClientCertVerifier>) -> Self {
        let certified = rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).unwrap();
        let key = rustls_pki_types::PrivatePkcs8KeyDer::from(certified.signing_key.serialize_der());
        let mut config = rustls::ServerConfig::builder_with_provider(Arc::new(
            rustls::crypto::aws_lc_rs::default_provider(),
        ))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(clients)
        .with_single_cert(vec![certified.cert.der().clone()], key.into())
        .unwrap();
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let recorded = Arc::new(Mutex::new(Vec::new()));
        let script = script.to_vec();
        let record = recorded.clone();
        let task = tokio::spawn(async move {
            for connection in 0..=usize::MAX {
                let (tcp, _) = listener.accept().await.unwrap();
                let acceptor = acceptor.clone();
                let script = script.clone();
                let record = record.clone();
                tokio::spawn(async move {
                    let Ok(tls) = acceptor.accept(tcp).await else { return };
                    if let MockReply::GoAway(last_stream) = script[0] {
                        return go_away::serve(tls, last_stream).await;
                    }
                    let service = service_fn(move |request| {
                        handle_request(script.clone(), record.clone(), connection, request)
                    });
                    let builder =
                        hyper_util::server::conn::auto::Builder::new(TokioExecutor::new());
                    let _ = builder.serve_connection(TokioIo::new(tls), service).await;
                });
            }
        });
        Self { address, ca: certified.cert.pem(), requests: recorded, task }
    }

    fn requests(&self) -> Vec<RecordedRequest> {
        self.requests.lock().unwrap().clone()
    }
}

async fn handle_request(
    script: Vec<MockReply>,
    record: Arc<Mutex<Vec<RecordedRequest>>>,
    connection: usize,
    request: http::Request<Incoming>,
) -> Result<http::Response<Full<Bytes>>, std::io::Error> {
    let (head, body) = request.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    let nth = {
        let mut record = record.lock().unwrap();
        let path = head.uri.path_and_query().unwrap().to_string();
        record.push(RecordedRequest {
            connection,
            method: head.method,
            path,
            headers: head.headers,
            body,
        });
        record.len() - 1
    };
    let reply = script[nth.min(script.len() - 1)];
    if let MockReply::Proxy(status) = reply {
        let response = http::Response::builder().status(status);
        return response.body(Full::new("<html>".into())).map_err(std::io::Error::other);
    }
    let response = http::Response::builder()
        .header("x-strongroom-node", "7")
        .header("x-strongroom-index", "42")
        .header("etag", "\"9\"");
    let json = |status: u16, body: String| {
        response.status(status).body(Full::new(Bytes::from(body))).map_err(std::io::Error::other)
    };
    match reply {
        MockReply::Proxy(_) => unreachable!("answered above"),
        MockReply::Health => json(
            503,
            r#"{"node_id":7,"phase":"recovering","role":null,"leader":null,
                "hsm":{"kind":"embedded","state":"healthy"},"version":"0"}"#
                .to_owned(),
        ),
        MockReply::Problem(code) => {
            json(code.status(), serde_json::to_string(&Problem::new(code)).unwrap())
        }
        MockReply::AuthThrottled => {
            let mut throttled =
                json(429, serde_json::to_string(&Problem::new(Code::RateLimited)).unwrap())?;
            throttled.headers_mut().insert("www-authenticate", "Bearer".parse().unwrap());
            throttled.headers_mut().insert("retry-after", u64::MAX.into());
            Ok(throttled)
        }
        MockReply::Keys => json(200, r#"{"keys":[]}"#.to_owned()),
        MockReply::Session => {
            let end = wire::Time(wire::Time::now().0 + 3_600_000);
            let rest = r#""id":"s","principal":"p","groups":[]"#;
            json(200, format!(r#"{{"token":"s{nth}","expires_at":"{end}",{rest}}}"#))
        }
        MockReply::DataKeys => json(200, envelopes::respond(&record.lock().unwrap()[nth], nth)),
        MockReply::InvalidJson => json(200, "<html>".to_owned()),
        MockReply::HangUp | MockReply::GoAway(_) => Err(std::io::Error::other("hangs up")),
        MockReply::Hang => std::future::pending().await,
    }
}

/// Returns a local address with no listener.
async fn unused_address() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    listener.local_addr().unwrap().to_string()
}

fn client(nodes: &[&MockNode], before: &[String]) -> Client {
    let ca: String = nodes.iter().map(|node| node.ca.as_str()).collect();
    let addresses = before.iter().cloned().chain(nodes.iter().map(|node| node.address.clone()));
    Client::builder(addresses)
        .ca_pem(ca)
        .token("t0ken")
        .deadline(Duration::from_secs(5))
        .attempt_timeout(Duration::from_millis(300))
        .build()
        .unwrap()
}

#[tokio::test]
async fn it_finds_the_live_node_and_stays_with_it() {
    let leaderless = MockNode::start(&[MockReply::Problem(Code::NoLeader)]).await;
    let healthy = MockNode::start(&[MockReply::Keys]).await;
    let client = client(&[&leaderless, &healthy], &[unused_address().await]);
    let started = Instant::now();
    for _ in 0..3 {
        let response = client.call::<wire::Keys>(Request::get("/v1/keys")).await.unwrap();
        assert_eq!(response.head.node.as_deref(), Some("7"));
        assert_eq!(response.head.index, Some(42));
        assert_eq!(response.head.etag.as_deref(), Some("\"9\""));
        assert!(!response.head.replayed);
    }
    assert!(started.elapsed() < Duration::from_secs(1), "{:?}", started.elapsed());
    assert_eq!((leaderless.requests().len(), healthy.requests().len()), (1, 3));
    assert_eq!(healthy.requests()[0].headers["authorization"], "Bearer t0ken");
}

/// A listener that never accepts simulates a stopped process: the kernel still completes the TCP
/// handshake.
#[tokio::test]
async fn stopped_node_causes_a_quick_failover() {
    let stopped = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let healthy = MockNode::start(&[MockReply::Keys]).await;
    let client =
        Client::builder([stopped.local_addr().unwrap().to_string(), healthy.address.clone()])
            .ca_pem(healthy.ca.as_str())
            .connect_timeout(Duration::from_millis(200))
            .build()
            .unwrap();
    let started = Instant::now();
    // This request is not retryable, so it fails over only if the client knows that nothing was
    // sent.
    let request = Request::new(Method::POST, "/v1/keys", Repeat::Never);
    assert!(client.send(request).await.unwrap().status.is_success());
    assert!(started.elapsed() < Duration::from_secs(3), "{:?}", started.elapsed());
}

#[tokio::test]
async fn timeout_does_not_hide_an_earlier_error() {
    let node = MockNode::start(&[MockReply::Problem(Code::NoLeader), MockReply::Hang]).await;
    let client = client(&[&node], &[]).with_deadline(Duration::from_millis(700));
    assert_eq!(client.key("a").await.unwrap_err().code(), Some(Code::NoLeader));
    assert!(node.requests().len() > 1);
}

/// Such a call has sent nothing, so the wait cannot cause a second request.
#[tokio::test]
async fn calls_beyond_the_limit_wait_in_the_client() {
    let node = MockNode::start(&[MockReply::Hang]).await;
    let client = Client::builder([&node.address]).ca_pem(node.ca.clone()).build().unwrap();
    let mut stuck: Vec<_> = (0..250).map(|_| Box::pin(client.key("a"))).collect();
    for call in &mut stuck {
        assert!(tokio::task::unconstrained(call).now_or_never().is_none());
    }
    let error = client.with_deadline(Duration::from_millis(1)).key("a").await.unwrap_err();
    assert!(
        error.is_definite() && error.to_string().contains("too many other requests"),
        "{error}"
    );
}

#[tokio::test]
async fn request_ids_have_the_prefix_and_differ() {
    let node = MockNode::start(&[MockReply::Keys]).await;
    let client = client(&[&node], &[]);
    let prefixed = client.with_request_id_prefix(&"p".repeat(95)).unwrap();
    for _ in 0..2 {
        prefixed.send(Request::get("/v1/keys")).await.unwrap();
    }
    let ids = [0, 1].map(|index| node.requests()[index].headers["x-request-id"].clone());
    assert!(ids[0] != ids[1] && ids[0].len() == 128 && ids[0].as_bytes().starts_with(b"ppp"));
    for bad in ["", "a b", "caf\u{e9}", "a\n", &"p".repeat(96)] {
        assert!(client.with_request_id_prefix(bad).is_err(), "{bad}");
    }
}

/// Behind a load balancer, only a new connection can reach a different node.
#[tokio::test]
async fn retry_after_node_failure_uses_a_new_connection() {
    let node = MockNode::start(&[
        MockReply::Keys,
        MockReply::Keys,
        MockReply::Problem(Code::NoLeader),
        MockReply::Problem(Code::ShuttingDown),
        MockReply::Hang,
        MockReply::Problem(Code::HsmUnavailable),
        MockReply::Keys,
    ])
    .await;
    let client = client(&[&node], &[]);
    for _ in 0..3 {
        client.call::<wire::Keys>(Request::get("/v1/keys")).await.unwrap();
    }
    let connections: Vec<_> = node.requests().iter().map(|recorded| recorded.connection).collect();
    assert_eq!(connections, [0, 0, 0, 1, 2, 3, 3]);
}

#[tokio::test]
async fn retries_reuse_the_idempotency_key() {
    let node = MockNode::start(&[
        MockReply::HangUp,
        MockReply::Hang,
        MockReply::Problem(Code::OutcomeUnknown),
        MockReply::Problem(Code::NoLeader),
        MockReply::Problem(Code::AlreadyExists),
    ])
    .await;
    let body = CreateKey { name: "a".to_owned(), ..CreateKey::default() };
    let error = client(&[&node], &[]).create_key(&body).await.unwrap_err();
    assert_eq!(error.code(), Some(Code::AlreadyExists));
    let recorded = node.requests();
    assert_eq!(recorded.len(), 5);
    for request in &recorded {
        assert_eq!(request.headers["idempotency-key"], recorded[0].headers["idempotency-key"]);
        assert_eq!((&request.method, &*request.path), (&Method::POST, "/v1/keys"));
        assert_eq!(request.body, recorded[0].body);
    }
}

#[tokio::test]
async fn possibly_applied_change_reports_outcome_unknown() {
    let node = MockNode::start(&[MockReply::HangUp, MockReply::Problem(Code::NoLeader)]).await;
    let client = client(&[&node], &[]).with_deadline(Duration::from_millis(700));
    let error = client.rotate_key("a").await.unwrap_err();
    assert_eq!(error.code(), Some(Code::OutcomeUnknown));
    assert!(!error.is_definite());
    // A read has no side effects, so its `no_leader` error is returned as is, not converted to
    // `outcome_unknown`.
    let error = client.key("a").await.unwrap_err();
    assert_eq!(error.code(), Some(Code::NoLeader));
    assert!(error.is_definite());
    // The attempt whose response was lost may have revoked the caller's own token, causing the 401.
    let node =
        MockNode::start(&[MockReply::HangUp, MockReply::Problem(Code::Unauthenticated)]).await;
    let client = crate::client(&[&node], &[]).with_deadline(Duration::from_millis(700));
    let error = client.revoke_token("00").await.unwrap_err();
    assert_eq!(error.code(), Some(Code::OutcomeUnknown));
}

/// If the connection breaks after the request was forwarded, Envoy returns 503 and nginx 502, so
/// the outcome is unknown.
#[tokio::test]
async fn proxy_error_leaves_the_outcome_unknown() {
    let brief = |node: &MockNode| client(&[node], &[]).with_deadline(Duration::from_millis(700));
    for status in [502, 503, 504] {
        let node =
            MockNode::start(&[MockReply::Proxy(status), MockReply::Problem(Code::NoLeader)]).await;
        let error = brief(&node).rotate_key("a").await.unwrap_err();
        assert_eq!(error.code(), Some(Code::OutcomeUnknown), "{status}");
        assert_eq!(brief(&node).key("a").await.unwrap_err().code(), Some(Code::NoLeader));

        let node = MockNode::start(&[MockReply::Proxy(status), MockReply::Keys]).await;
        let read: Result<serde_json::Value, _> =
            brief(&node).call(Request::get("/v1/keys")).await.map(|response| response.value);
        assert!(read.is_ok(), "{status}: a read is repeated: {read:?}");

        let node = MockNode::start(&[MockReply::Proxy(status), MockReply::Keys]).await;
        assert!(brief(&node).snapshot().await.is_err());
        assert_eq!(node.requests().len(), 1, "{status}: a snapshot would be made twice");
    }
}

#[tokio::test]
async fn non_retryable_request_is_sent_once() {
    let node = MockNode::start(&[MockReply::HangUp, MockReply::Keys]).await;
    let client = client(&[&node], &[]);
    let request = Request::new(Method::POST, "/v1/keys", Repeat::Never);
    let error = client.send(request).await.unwrap_err();
    assert!(matches!(error, Error::Unreachable { maybe_done: true, .. }), "{error}");
    assert_eq!(node.requests().len(), 1);
}

#[tokio::test]
async fn pinned_client_makes_one_attempt_on_one_node() {
    let leaderless = MockNode::start(&[MockReply::Problem(Code::NoLeader)]).await;
    let healthy = MockNode::start(&[MockReply::Health]).await;
    let client = client(&[&leaderless, &healthy], &[]);
    let response = client.pinned(0).send(Request::get("/v1/keys")).await.unwrap();
    assert_eq!(response.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(response.problem().unwrap().code, Code::NoLeader);
    assert_eq!((leaderless.requests().len(), healthy.requests().len()), (1, 0));
    let health = client.pinned(1).health().await.unwrap();
    assert_eq!(health.phase, wire::Phase::Recovering);
    let with_id = client.pinned(1).with_header("X-Request-Id", "abc").unwrap();
    with_id.health().await.unwrap();
    assert_eq!(healthy.requests()[1].headers["x-request-id"], "abc");
}

#[tokio::test]
async fn trust_connection_and_protocol_errors_are_distinct() {
    let here = MockNode::start(&[MockReply::Keys]).await;
    let other = MockNode::start(&[MockReply::Keys]).await;
    let started = Instant::now();
    let distrusting = Client::builder([&here.address]).ca_pem(other.ca.as_str()).build().unwrap();
    let error = distrusting.key("a").await.unwrap_err();
    assert!(error.to_string().contains("--cacert"), "{error}");
    assert!(
        started.elapsed() < Duration::from_secs(2),
        "an untrusted certificate must fail without retries"
    );

    let alone = Client::builder([unused_address().await])
        .ca_pem(other.ca.as_str())
        .deadline(Duration::from_millis(300))
        .build()
        .unwrap();
    let error = alone.rotate_key("a").await.unwrap_err();
    assert!(matches!(error, Error::Unreachable { maybe_done: false, .. }), "{error}");
    // Some of these deadlines expire during the first backoff, leaving no time for a second
    // attempt.
    for micros in (50_000..56_000).step_by(400) {
        let client = alone.with_deadline(Duration::from_micros(micros));
        let Error::Unreachable { tried, .. } = client.key("a").await.unwrap_err() else {
            panic!("expected `Error::Unreachable`")
        };
        assert_eq!(tried.len(), 1, "the error must include the connection failure");
    }

    let odd = MockNode::start(&[MockReply::InvalidJson]).await;
    let error = client(&[&odd], &[]).key("a").await.unwrap_err();
    assert!(matches!(error, Error::Protocol { .. }), "{error}");
}

#[tokio::test]
async fn rate_limit_is_retried_but_auth_throttling_is_not() {
    let one = MockNode::start(&[MockReply::AuthThrottled]).await;
    let two = MockNode::start(&[MockReply::AuthThrottled]).await;
    let error = client(&[&one, &two], &[]).key("a").await.unwrap_err();
    assert_eq!(error.code(), Some(Code::RateLimited));
    assert_eq!((one.requests().len(), two.requests().len()), (1, 1));

    let busy = MockNode::start(&[MockReply::Problem(Code::RateLimited), MockReply::Keys]).await;
    client(&[&busy], &[]).call::<wire::Keys>(Request::get("/v1/keys")).await.unwrap();
}

#[tokio::test]
async fn machine_login_sends_no_token_and_is_not_retried() {
    let node =
        MockNode::start(&[MockReply::HangUp, MockReply::Problem(Code::Unauthenticated)]).await;
    let login = r#"{"method": "machine", "secret": "srm.1.x"}"#;
    let error = client(&[&node], &[]).login(&serde_json::from_str(login).unwrap()).await;
    assert!(!error.unwrap_err().is_definite());
    let [recorded] = &node.requests()[..] else { panic!("the login must be sent exactly once") };
    assert!(!recorded.headers.contains_key("idempotency-key"));
    assert!(!recorded.headers.contains_key("authorization"));
}

#[tokio::test]
async fn a_client_keeps_to_its_namespace_and_its_token() {
    let node = MockNode::start(&[MockReply::Problem(Code::Forbidden)]).await;
    let shop = client(&[&node], &[]).in_namespace("shop").with_token("other").unwrap();
    shop.policy(&client::Place::Key("k".into()), "p").await.unwrap_err();
    shop.policy(&client::Place::Cluster, "p").await.unwrap_err();
    shop.policy(&client::Place::Namespace, "schema").await.unwrap_err();
    shop.policy_schema().await.unwrap_err();
    shop.download(Request::get("/v1/audit/tail")).await.unwrap_err();
    let recorded = node.requests();
    let paths: Vec<_> = recorded.iter().map(|recorded| recorded.path.as_str()).collect();
    let expected = [
        "/v1/namespaces/shop/keys/k/policies/p",
        "/v1/cluster/policies/p",
        "/v1/namespaces/shop/policies/schema",
        "/v1/policies/schema",
        "/v1/namespaces/shop/audit/tail",
    ];
    assert_eq!(paths, expected);
    assert_eq!(recorded[0].headers["authorization"], "Bearer other");
}
