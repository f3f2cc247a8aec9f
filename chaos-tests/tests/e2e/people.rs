//! What the stories of access share: callers with a credential each, and their answers.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use chaos_tests::dev_cluster::{DevCluster, Plan};
use client::{Client, Repeat, Request, Response};
use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpSocket};
use wire::{AuditEntry, Minting, PutIssuer};

use super::keyring::HELLO;

pub(crate) const ROLES: [&str; 5] = ["officer", "user", "auditor", "operator", "admin"];
/// Where a namespace may be named, this names the cluster. No namespace has such a name.
pub(crate) const CLUSTER: &str = "(cluster)";
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);

pub(crate) async fn one_node(minting: Minting) -> DevCluster {
    DevCluster::start(&Plan { nodes: 1, minting, ..Plan::default() }).await
}

/// What the paths of a namespace, or of the cluster, begin with.
pub(crate) fn within(scope: &str) -> String {
    if scope == CLUSTER { "/v1/cluster".into() } else { format!("/v1/namespaces/{scope}") }
}

/// A caller at one node.
#[derive(Clone, Debug)]
pub(crate) struct Person {
    pub(crate) client: Client,
    pub(crate) principal: String,
}

impl Person {
    /// The holder of the bootstrap token.
    pub(crate) fn first(cluster: &DevCluster) -> Self {
        Self::nobody(cluster).with_token(&cluster.token)
    }

    /// Without a credential, on connections of his own.
    pub(crate) fn nobody(cluster: &DevCluster) -> Self {
        Self::of(Self::builder(cluster), "")
    }

    /// Without a credential. The nodes see him come from `127.0.0.<host>`.
    pub(crate) async fn from_address(cluster: &DevCluster, host: u8) -> Self {
        let mut relays = Vec::new();
        for node in &cluster.nodes {
            relays.push(relay(host, node.address.parse().unwrap()).await);
        }
        Self::of(Client::builder(relays).ca_file(&cluster.ca).unwrap(), "")
    }

    pub(crate) fn builder(cluster: &DevCluster) -> client::Builder {
        let builder = Client::builder(cluster.nodes.iter().map(|node| node.address.clone()));
        builder.ca_file(&cluster.ca).unwrap()
    }

    pub(crate) fn of(builder: client::Builder, principal: &str) -> Self {
        let client = builder.attempt_timeout(PATIENCE).connect_timeout(PATIENCE).build().unwrap();
        Self { client: client.pinned(0), principal: principal.into() }
    }

    pub(crate) fn at(&self, node: usize) -> Self {
        Self { client: self.client.pinned(node), ..self.clone() }
    }

    pub(crate) fn with(&self, header: &str, value: &str) -> Self {
        Self { client: self.client.with_header(header, value).unwrap(), ..self.clone() }
    }

    /// Somebody else, on the same connections.
    pub(crate) fn bearing(&self, credential: &str, principal: &str) -> Self {
        let other = self.with("authorization", &format!("Bearer {credential}"));
        Self { principal: principal.into(), ..other }
    }

    pub(crate) fn with_token(&self, token: &str) -> Self {
        self.bearing(token, &format!("token:{}", token.split('.').nth(1).expect("it has an id")))
    }

    /// The holder of the token or the session in this answer.
    pub(crate) fn holding(&self, made: &Value) -> Self {
        let token = text(&made["token"]);
        match made["principal"].as_str() {
            Some(principal) => self.bearing(token, principal),
            None => self.with_token(token),
        }
    }

    pub(crate) fn id(&self) -> &str {
        self.principal.split_once(':').expect("a principal").1
    }

    pub(crate) fn uid(&self) -> String {
        uid(&self.principal)
    }

    /// `call` is a method and a path; a `null` body is none. Only a 503 is repeated: nothing has happened then.
    pub(crate) fn ask(&self, call: &str, body: Value) -> BoxFuture<'static, Answer> {
        let (client, call) = (self.client.clone(), call.to_owned());
        Box::pin(async move {
            let give_up = Instant::now() + PATIENCE;
            loop {
                let sent = client.send(request(&call, &body)).await;
                let response = sent.unwrap_or_else(|error| panic!("{call}: {error}"));
                if response.status != 503 || Instant::now() > give_up {
                    return Answer::to(call, response);
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        })
    }

    /// A call without a body.
    pub(crate) fn call(&self, call: &str) -> BoxFuture<'static, Answer> {
        self.ask(call, Value::Null)
    }

    pub(crate) fn encrypt(&self, namespace: &str, key: &str) -> BoxFuture<'static, Answer> {
        let call = format!("POST {}/keys/{key}/encrypt", within(namespace));
        self.ask(&call, json!({"plaintext": HELLO}))
    }

    pub(crate) fn bind(
        &self,
        scope: &str,
        subject: &str,
        role: &str,
    ) -> BoxFuture<'static, Answer> {
        let call = format!("POST {}/bindings", within(scope));
        self.ask(&call, json!({"subject": subject, "role": role}))
    }

    /// `scope` may also be `<namespace>/keys/<key>`.
    pub(crate) fn put(&self, scope: &str, id: &str, text: &str) -> BoxFuture<'static, Answer> {
        self.ask(&format!("PUT {}/policies/{id}", within(scope)), json!({"text": text}))
    }

    pub(crate) fn mint(&self, namespace: &str, roles: &[&str]) -> BoxFuture<'static, Answer> {
        let call = format!("POST {}/tokens", within(namespace));
        self.ask(&call, json!({"name": "t", "roles": roles}))
    }

    pub(crate) fn login(&self, body: Value) -> BoxFuture<'static, Answer> {
        self.ask("POST /v1/auth/login", body)
    }

    /// The holder of a new token with these roles in a namespace, or at the cluster.
    pub(crate) async fn token(&self, scope: &str, roles: &[&str]) -> Self {
        if scope != CLUSTER {
            return self.holding(&self.mint(scope, roles).await.ok());
        }
        let holder = self.holding(&self.mint("default", &[]).await.ok());
        for role in roles {
            self.bind(CLUSTER, &holder.principal, role).await.ok();
        }
        holder
    }

    /// Makes a namespace with an exportable key `k`.
    pub(crate) async fn namespace(&self, name: &str) {
        if name != "default" {
            self.ask("POST /v1/namespaces", json!({"name": name})).await.ok();
        }
        self.key(name, json!({"name": "k", "export": "plaintext"})).await;
    }

    pub(crate) async fn key(&self, namespace: &str, key: Value) -> Value {
        self.ask(&format!("POST {}/keys", within(namespace)), key).await.ok()
    }

    /// Makes a machine. Returns its principal.
    pub(crate) async fn machine(&self, namespace: &str, name: &str) -> String {
        let call = format!("POST {}/machines", within(namespace));
        text(&self.ask(&call, json!({"name": name})).await.ok()["principal"]).into()
    }

    pub(crate) fn secret(&self, namespace: &str, machine: &str) -> BoxFuture<'static, Answer> {
        self.ask(&format!("POST {}/machines/{machine}/secrets", within(namespace)), json!({}))
    }

    pub(crate) fn trust(&self, name: &str, issuer: &PutIssuer) -> BoxFuture<'static, Answer> {
        self.ask(&format!("PUT /v1/issuers/{name}"), json!(issuer))
    }

    /// The record of an answer.
    pub(crate) async fn leaf_of(&self, answer: &Answer) -> AuditEntry {
        self.client.audit_entry(answer.leaf()).await.unwrap()
    }
}

/// Passes connections on to a node, until the story ends. Returns its own address.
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

/// A principal or a group as policies name it.
pub(crate) fn uid(subject: &str) -> String {
    match subject.split_once(':').expect("a principal or a group") {
        ("token", id) => format!(r#"Token::"{id}""#),
        ("user", name) => format!(r#"User::"{name}""#),
        ("service", name) => format!(r#"Service::"{name}""#),
        ("machine", id) => format!(r#"Service::"machine/{id}""#),
        ("group", name) => format!(r#"Group::"{name}""#),
        (kind, _) => panic!("no subject is a {kind}"),
    }
}

/// A statement about one principal, or the members of one group, and one action or group of actions.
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
    value.as_str().unwrap_or_else(|| panic!("{value} is no text"))
}

/// One field of each item of a list.
#[track_caller]
pub(crate) fn each<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    let items = list.as_array().unwrap_or_else(|| panic!("{list} is no list"));
    items.iter().map(|item| text(&item[field])).collect()
}

#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) call: String,
    pub(crate) response: Response,
    /// `null` where it is no JSON.
    pub(crate) body: Value,
}

impl Answer {
    pub(crate) fn to(call: String, response: Response) -> Self {
        Self { call, body: serde_json::from_slice(&response.body).unwrap_or_default(), response }
    }

    /// `ok`, or the code of the problem.
    pub(crate) fn word(&self) -> &str {
        if self.response.status.is_success() { "ok" } else { text(&self.body["code"]) }
    }

    #[track_caller]
    pub(crate) fn is(&self, word: &str) -> &Self {
        assert_eq!(self.word(), word, "{}: {}", self.call, self.body);
        self
    }

    #[track_caller]
    pub(crate) fn ok(&self) -> Value {
        self.is("ok").body.clone()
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

    /// All that the caller is told, but for what differs between any two answers.
    pub(crate) fn told(&self) -> String {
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
