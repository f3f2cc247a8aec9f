//! Helpers for access control tests: a caller with its own credential, and assertions on responses.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use client::{Client, Repeat, Request, Response};
use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpSocket};
use wire::{AuditEntry, Minting, PutIssuer};

use crate::e2e::support::keys::HELLO;

pub(crate) const ROLES: [&str; 5] = ["officer", "user", "auditor", "operator", "admin"];
/// Passed instead of a namespace name to select cluster scope. It is not a valid namespace name.
pub(crate) const CLUSTER: &str = "(cluster)";
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) async fn one_node(minting: Minting) -> DevCluster {
    DevCluster::start(&ClusterOptions { minting, ..ClusterOptions::default() }).await
}

/// Returns the API path prefix for a namespace, or for cluster scope.
pub(crate) fn scope_path(scope: &str) -> String {
    if scope == CLUSTER { "/v1/cluster".into() } else { format!("/v1/namespaces/{scope}") }
}

/// A test client with one identity, pinned to one node.
#[derive(Clone, Debug)]
pub(crate) struct TestCaller {
    pub(crate) client: Client,
    pub(crate) principal: String,
}

impl TestCaller {
    /// Returns a test client that uses the cluster's initial admin token.
    pub(crate) fn root(cluster: &DevCluster) -> Self {
        Self::anonymous(cluster).with_token(&cluster.token)
    }

    /// Returns a caller with no credential and its own connections.
    pub(crate) fn anonymous(cluster: &DevCluster) -> Self {
        Self::new(Self::builder(cluster), "")
    }

    /// Returns a caller with no credential, whose source address is `127.0.0.<host>`.
    pub(crate) async fn from_address(cluster: &DevCluster, host: u8) -> Self {
        let mut relays = Vec::new();
        for node in &cluster.nodes {
            relays.push(relay(host, node.address.parse().unwrap()).await);
        }
        Self::new(Client::builder(relays).ca_file(&cluster.ca).unwrap(), "")
    }

    pub(crate) fn builder(cluster: &DevCluster) -> client::Builder {
        let builder = Client::builder(cluster.nodes.iter().map(|node| node.address.clone()));
        builder.ca_file(&cluster.ca).unwrap()
    }

    pub(crate) fn new(builder: client::Builder, principal: &str) -> Self {
        let client = builder
            .attempt_timeout(REQUEST_TIMEOUT)
            .connect_timeout(REQUEST_TIMEOUT)
            .build()
            .unwrap();
        Self { client: client.pinned(0), principal: principal.into() }
    }

    pub(crate) fn at(&self, node: usize) -> Self {
        Self { client: self.client.pinned(node), ..self.clone() }
    }

    pub(crate) fn with_header(&self, header: &str, value: &str) -> Self {
        Self { client: self.client.with_header(header, value).unwrap(), ..self.clone() }
    }

    /// Returns a caller with a different bearer credential that shares this one's connections.
    pub(crate) fn with_bearer(&self, credential: &str, principal: &str) -> Self {
        let other = self.with_header("authorization", &format!("Bearer {credential}"));
        Self { principal: principal.into(), ..other }
    }

    pub(crate) fn with_token(&self, token: &str) -> Self {
        self.with_bearer(
            token,
            &format!("token:{}", token.split('.').nth(1).expect("it has an id")),
        )
    }

    /// Returns a caller that uses the token from a token creation or login response.
    pub(crate) fn with_token_from(&self, created: &Value) -> Self {
        let token = text(&created["token"]);
        match created["principal"].as_str() {
            Some(principal) => self.with_bearer(token, principal),
            None => self.with_token(token),
        }
    }

    pub(crate) fn id(&self) -> &str {
        self.principal.split_once(':').expect("a principal").1
    }

    pub(crate) fn uid(&self) -> String {
        uid(&self.principal)
    }

    /// Sends `call`, such as `GET /v1/keys`, with `body` unless it is `null`. Retries only if the
    /// request had no effect: after a 503, or if it was not sent.
    pub(crate) fn send(&self, call: &str, body: Value) -> BoxFuture<'static, TestResponse> {
        let client = self.client.clone();
        let call = call.to_owned();
        Box::pin(async move {
            let deadline = Instant::now() + REQUEST_TIMEOUT;
            loop {
                let sent = client.send(request(&call, &body)).await;
                let had_no_effect = match &sent {
                    Ok(response) => {
                        let subcode = response.problem().and_then(|problem| problem.subcode);
                        response.status == 503
                            || matches!(subcode.as_deref(), Some("conflict" | "deadline"))
                    }
                    // Retry a request that was never sent. This happens when the node has closed
                    // the connection because it rejected the client certificate on an earlier
                    // request.
                    Err(error) => {
                        matches!(error, client::Error::Unreachable { maybe_done: false, .. })
                    }
                };
                if !had_no_effect || Instant::now() > deadline {
                    let response = sent.unwrap_or_else(|error| panic!("{call}: {error}"));
                    return TestResponse::new(call, response);
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        })
    }

    /// Sends a request without a body.
    pub(crate) fn call(&self, call: &str) -> BoxFuture<'static, TestResponse> {
        self.send(call, Value::Null)
    }

    pub(crate) fn encrypt(&self, namespace: &str, key: &str) -> BoxFuture<'static, TestResponse> {
        let call = format!("POST {}/keys/{key}/encrypt", scope_path(namespace));
        self.send(&call, json!({"plaintext": HELLO}))
    }

    pub(crate) fn bind(
        &self,
        scope: &str,
        subject: &str,
        role: &str,
    ) -> BoxFuture<'static, TestResponse> {
        let call = format!("POST {}/bindings", scope_path(scope));
        self.send(&call, json!({"subject": subject, "role": role}))
    }

    /// Creates or replaces a policy. `scope` is a namespace, `CLUSTER` or `<namespace>/keys/<key>`.
    pub(crate) fn put_policy(
        &self,
        scope: &str,
        id: &str,
        text: &str,
    ) -> BoxFuture<'static, TestResponse> {
        self.send(&format!("PUT {}/policies/{id}", scope_path(scope)), json!({"text": text}))
    }

    pub(crate) fn mint(&self, namespace: &str, roles: &[&str]) -> BoxFuture<'static, TestResponse> {
        let call = format!("POST {}/tokens", scope_path(namespace));
        self.send(&call, json!({"name": "t", "roles": roles}))
    }

    pub(crate) fn login(&self, body: Value) -> BoxFuture<'static, TestResponse> {
        self.send("POST /v1/auth/login", body)
    }

    /// Creates a token with these roles in a namespace or at cluster scope, and returns a caller
    /// that uses it.
    pub(crate) async fn token(&self, scope: &str, roles: &[&str]) -> Self {
        if scope != CLUSTER {
            return self.with_token_from(&self.mint(scope, roles).await.ok());
        }
        let holder = self.with_token_from(&self.mint("default", &[]).await.ok());
        for role in roles {
            self.bind(CLUSTER, &holder.principal, role).await.ok();
        }
        holder
    }

    /// Makes a namespace with an exportable key `k`.
    pub(crate) async fn namespace(&self, name: &str) {
        if name != "default" {
            self.send("POST /v1/namespaces", json!({"name": name})).await.ok();
        }
        self.key(name, json!({"name": "k", "export": "plaintext"})).await;
    }

    pub(crate) async fn key(&self, namespace: &str, key: Value) -> Value {
        self.send(&format!("POST {}/keys", scope_path(namespace)), key).await.ok()
    }

    /// Creates a machine identity and returns its principal name.
    pub(crate) async fn machine(&self, namespace: &str, name: &str) -> String {
        let call = format!("POST {}/machines", scope_path(namespace));
        text(&self.send(&call, json!({"name": name})).await.ok()["principal"]).into()
    }

    pub(crate) fn secret(
        &self,
        namespace: &str,
        machine: &str,
    ) -> BoxFuture<'static, TestResponse> {
        self.send(&format!("POST {}/machines/{machine}/secrets", scope_path(namespace)), json!({}))
    }

    pub(crate) fn put_issuer(
        &self,
        name: &str,
        issuer: &PutIssuer,
    ) -> BoxFuture<'static, TestResponse> {
        self.send(&format!("PUT /v1/issuers/{name}"), json!(issuer))
    }

    /// Fetches the audit record of the request that produced this response.
    pub(crate) async fn audit_record(&self, response: &TestResponse) -> AuditEntry {
        self.client.audit_entry(response.leaf()).await.unwrap()
    }
}

/// Starts a TCP relay that connects to `node` from `127.0.0.<host>`, and returns its listen
/// address.
async fn relay(host: u8, node: SocketAddr) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((mut caller, _)) = listener.accept().await {
            tokio::spawn(async move {
                let socket = TcpSocket::new_v4()?;
                socket.bind(([127, 0, 0, host], 0).into())?;
                let mut node = socket.connect(node).await?;
                caller.set_nodelay(true)?;
                node.set_nodelay(true)?;
                tokio::io::copy_bidirectional(&mut caller, &mut node).await
            });
        }
    });
    address
}

/// Converts a principal or group name to its Cedar entity id.
pub(crate) fn uid(subject: &str) -> String {
    match subject.split_once(':').expect("a principal or a group") {
        ("token", id) => format!(r#"Token::"{id}""#),
        ("user", name) => format!(r#"User::"{name}""#),
        ("service", name) => format!(r#"Service::"{name}""#),
        ("machine", id) => format!(r#"Service::"machine/{id}""#),
        ("group", name) => format!(r#"Group::"{name}""#),
        (kind, _) => panic!("unknown subject kind {kind}"),
    }
}

/// Builds a Cedar `permit` or `forbid` statement for one principal or group and one action or
/// action group.
pub(crate) fn statement(effect: &str, subject: &str, action: &str, condition: &str) -> String {
    let principal = uid(subject);
    format!(
        r#"{effect}(principal in {principal}, action in Action::"{action}", resource) {condition};"#
    )
}

pub(crate) fn request(call: &str, body: &Value) -> Request {
    let (method, path) = call.split_once(' ').expect("a method and a path");
    let request = Request::new(method.parse().unwrap(), path, Repeat::Never);
    if body.is_null() { request } else { request.json(body).unwrap() }
}

#[track_caller]
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is not a string"))
}

/// Returns the string `field` of each item in a JSON array.
#[track_caller]
pub(crate) fn field_values<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    let items = list.as_array().unwrap_or_else(|| panic!("{list} is not an array"));
    items.iter().map(|item| text(&item[field])).collect()
}

#[derive(Debug)]
pub(crate) struct TestResponse {
    pub(crate) call: String,
    pub(crate) response: Response,
    /// The parsed response body, or `null` if it is not JSON.
    pub(crate) body: Value,
}

impl TestResponse {
    pub(crate) fn new(call: String, response: Response) -> Self {
        Self { call, body: serde_json::from_slice(&response.body).unwrap_or_default(), response }
    }

    /// Returns `ok` for a success, and otherwise the API error code.
    pub(crate) fn code(&self) -> &str {
        if self.response.status.is_success() { "ok" } else { text(&self.body["code"]) }
    }

    #[track_caller]
    pub(crate) fn assert_code(&self, expected: &str) -> &Self {
        assert_eq!(self.code(), expected, "{}: {}", self.call, self.body);
        self
    }

    #[track_caller]
    pub(crate) fn ok(&self) -> Value {
        self.assert_code("ok").body.clone()
    }

    pub(crate) fn detail(&self) -> &str {
        self.body["detail"].as_str().unwrap_or_default()
    }

    #[track_caller]
    pub(crate) fn header(&self, name: &str) -> &str {
        let Some(value) = self.response.headers.get(name) else { panic!("no {name}: {self:?}") };
        value.to_str().unwrap()
    }

    #[track_caller]
    pub(crate) fn leaf(&self) -> u64 {
        self.header(wire::header::AUDIT).parse().unwrap()
    }

    /// Returns the status, headers and body without per-request values, so that tests can check
    /// that two responses are indistinguishable.
    pub(crate) fn normalized(&self) -> String {
        use wire::header::{AUDIT, INDEX, REQUEST_ID};
        let headers = self.response.headers.iter();
        let mut headers: Vec<_> = headers
            .filter(|(name, _)| ![AUDIT, INDEX, REQUEST_ID, "date"].contains(&name.as_str()))
            .map(|(name, value)| format!("{name}: {value:?}"))
            .collect();
        headers.sort();
        let body = String::from_utf8_lossy(&self.response.body);
        let body = body.replace(self.header(REQUEST_ID), "");
        format!("{} {headers:?} {body}", self.response.status)
    }
}
