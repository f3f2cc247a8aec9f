//! Shared fixture for authentication tests, which presents each credential to every node.
//!
//! Each client connects from its own loopback address, so that bad credentials get 401 and never
//! trigger the per-address throttle (429).

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::issuer::{ClientCertificate, Provider};
use client::{Client, Place, Request, Response};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpSocket};
use wire::{Caller, CreateBinding, Issuer, PutIssuer, PutPolicy, Session, TokenRole};

/// The client timeout. It must exceed the 5 s that a node waits for an identity provider.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);

/// A cluster with one key, `k`, for authentication tests.
pub(crate) struct AuthFixture {
    pub(crate) cluster: DevCluster,
    /// A client authenticated with the cluster's initial admin token.
    pub(crate) admin: Client,
    /// A mock identity provider that must receive no requests. Tests use its address for URLs that
    /// the cluster is not supposed to fetch.
    pub(crate) unused_provider: Provider,
    /// The response body that every 401 must have, whatever the cause.
    expected_error: Value,
    next_source: AtomicU32,
}

/// The credential of a request.
#[derive(Clone, Copy)]
pub(crate) enum TestCredential<'a> {
    Nothing,
    Bearer(&'a str),
    Certificate(&'a ClientCertificate),
}

impl<'a> From<&'a String> for TestCredential<'a> {
    fn from(text: &'a String) -> Self {
        Self::Bearer(text)
    }
}

impl<'a> From<&'a Session> for TestCredential<'a> {
    fn from(session: &'a Session) -> Self {
        Self::Bearer(session.token.as_ref().expect("it is not sealed"))
    }
}

impl<'a> From<&'a ClientCertificate> for TestCredential<'a> {
    fn from(certificate: &'a ClientCertificate) -> Self {
        Self::Certificate(certificate)
    }
}

impl AuthFixture {
    /// Starts three nodes, so that followers forward each credential too.
    pub(crate) async fn start() -> Self {
        Self::start_with(&ClusterOptions::three_nodes()).await
    }

    pub(crate) async fn start_with(options: &ClusterOptions) -> Self {
        let cluster = DevCluster::start(options).await;
        let admin = cluster.client_with(RESPONSE_TIMEOUT).with_deadline(RESPONSE_TIMEOUT);
        admin.create_key(&from_json(json!({"name": "k"}))).await.unwrap();
        let unauthenticated = cluster.direct(0).with_token("sr.nobody.nothing").unwrap();
        let expected_error = body(&unauthenticated.send(who_am_i()).await.unwrap());
        assert_eq!(expected_error["code"], "unauthenticated");
        let next_source = AtomicU32::new(Ipv4Addr::new(127, 1, 0, 1).to_bits());
        Self {
            cluster,
            admin,
            unused_provider: Provider::start().await,
            expected_error,
            next_source,
        }
    }

    /// Returns a URL for the `iss` claim of a test JWT issuer. The server never needs to fetch it,
    /// because the issuer's public keys are configured directly.
    pub(crate) fn url(&self, issuer: &str) -> String {
        format!("{}/{issuer}", self.unused_provider.url)
    }

    /// Registers a trusted issuer of JWTs or client certificates, and waits for all nodes to apply
    /// the change. The wait matters because a node does not ask for TLS client certificates until
    /// it trusts a CA for them.
    pub(crate) async fn put_issuer(&self, name: &str, issuer: &PutIssuer) -> Issuer {
        let put = self.admin.put_issuer(name, issuer).await;
        let put = put.unwrap_or_else(|error| panic!("issuer {name}: {error}"));
        self.cluster.await_caught_up().await;
        put
    }

    pub(crate) async fn bind_user(&self, subject: &str) {
        let binding = CreateBinding { subject: subject.to_owned(), role: TokenRole::User };
        self.admin.create_binding(&Place::Namespace, &binding).await.unwrap();
    }

    pub(crate) async fn put_policy(&self, id: &str, text: &str) {
        let policy = PutPolicy { text: text.to_owned(), ..PutPolicy::default() };
        self.admin.put_policy(&Place::Namespace, id, &policy).await.unwrap();
    }

    /// Asserts that every node authenticates the credential as the same caller, and returns that
    /// caller.
    pub(crate) async fn assert_authenticated(
        &self,
        credential: impl Into<TestCredential<'_>>,
    ) -> Caller {
        let responses = self.send_to_all(credential.into(), &who_am_i()).await;
        let callers: Vec<Caller> =
            responses.iter().map(|response| response.json().unwrap()).collect();
        assert!(callers.iter().all(|caller| *caller == callers[0]), "{callers:?}");
        callers[0].clone()
    }

    /// Asserts that every node rejects the credential with 401, for both a read and an encrypt.
    pub(crate) async fn assert_rejected(
        &self,
        description: &str,
        credential: impl Into<TestCredential<'_>>,
    ) {
        let credential = credential.into();
        for request in [who_am_i(), encrypt()] {
            for response in self.send_to_all(credential, &request).await {
                self.assert_unauthenticated(description, &response);
            }
        }
    }

    /// Returns whether the credential may encrypt with key `k`, and asserts that all nodes agree.
    pub(crate) async fn can_encrypt(&self, credential: impl Into<TestCredential<'_>>) -> bool {
        let responses = self.send_to_all(credential.into(), &encrypt()).await;
        let statuses: Vec<_> = responses.iter().map(|response| response.status.as_u16()).collect();
        let nodes = self.cluster.nodes.len();
        assert!(statuses == vec![200; nodes] || statuses == vec![403; nodes], "{statuses:?}");
        statuses[0] == 200
    }

    /// Logs in through a follower and returns the session.
    pub(crate) async fn login(&self, credential: TestCredential<'_>, login: &Value) -> Session {
        let client = self.client(self.follower().await, credential).await;
        client.send(log_in(login)).await.unwrap().json().unwrap()
    }

    pub(crate) async fn assert_login_rejected(
        &self,
        description: &str,
        credential: TestCredential<'_>,
        login: &Value,
    ) {
        for response in self.send_to_all(credential, &log_in(login)).await {
            self.assert_unauthenticated(description, &response);
        }
    }

    pub(crate) fn assert_unauthenticated(&self, description: &str, response: &Response) {
        assert_eq!(
            (response.status.as_u16(), &body(response)),
            (401, &self.expected_error),
            "{description}"
        );
    }

    pub(crate) async fn follower(&self) -> usize {
        (self.cluster.leader().await + 1) % self.cluster.nodes.len()
    }

    async fn send_to_all(
        &self,
        credential: TestCredential<'_>,
        request: &Request,
    ) -> Vec<Response> {
        let mut responses = Vec::new();
        for node in 0..self.cluster.nodes.len() {
            responses
                .push(self.client(node, credential).await.send(request.clone()).await.unwrap());
        }
        responses
    }

    /// Returns a client that connects from a previously unused loopback address.
    pub(crate) async fn client(&self, node: usize, credential: TestCredential<'_>) -> Client {
        let source = Ipv4Addr::from_bits(self.next_source.fetch_add(1, Ordering::Relaxed));
        self.client_from(source, node, credential).await
    }

    /// Returns a client that makes a single connection from `source` and never retries.
    pub(crate) async fn client_from(
        &self,
        source: Ipv4Addr,
        node: usize,
        credential: TestCredential<'_>,
    ) -> Client {
        let relay = relay(source, self.cluster.nodes[node].address.parse().unwrap()).await;
        let builder = Client::builder([relay.to_string()]).ca_file(&self.cluster.ca).unwrap();
        let builder = match credential {
            TestCredential::Nothing => builder,
            TestCredential::Bearer(text) => builder.token(text),
            TestCredential::Certificate(own) => builder
                .certificate_pem(own.chain_pem.clone(), own.key_pem.clone().into_bytes().into()),
        };
        builder
            .attempt_timeout(RESPONSE_TIMEOUT)
            .deadline(RESPONSE_TIMEOUT)
            .build()
            .unwrap()
            .pinned(0)
    }
}

/// Starts a relay that forwards one connection to `target`, using `source` as its source address.
async fn relay(source: Ipv4Addr, target: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let (mut caller, _) = listener.accept().await?;
        drop(listener);
        let socket = TcpSocket::new_v4()?;
        socket.bind((source, 0).into())?;
        let mut node = socket.connect(target).await?;
        caller.set_nodelay(true)?;
        node.set_nodelay(true)?;
        tokio::io::copy_bidirectional(&mut caller, &mut node).await
    });
    address
}

pub(crate) fn who_am_i() -> Request {
    Request::get("/v1/auth/self")
}

pub(crate) fn log_in(login: &Value) -> Request {
    Request::usage("/v1/auth/login").json(login).unwrap()
}

pub(crate) fn jwt_login(jwt: &str) -> Value {
    json!({"method": "jwt", "jwt": jwt})
}

fn encrypt() -> Request {
    Request::usage("/v1/keys/k/encrypt").json(&json!({"plaintext": "aGk="})).unwrap()
}

/// Converts JSON into a typed request body.
pub(crate) fn from_json<T: DeserializeOwned>(body: Value) -> T {
    serde_json::from_value(body).unwrap()
}

/// Returns the response's JSON body without `request_id`, so that bodies can be compared.
fn body(response: &Response) -> Value {
    let mut body: Value = serde_json::from_slice(&response.body).unwrap();
    body.as_object_mut().unwrap().remove("request_id");
    body
}
