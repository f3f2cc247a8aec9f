//! A tenant that sends the most expensive requests that the documented limits allow.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{Client, Error, Repeat, Request};
use futures_util::future::{join_all, try_join_all};
use http::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use wire::Bytes64;

const BATCH_ITEMS: usize = 1_000;
/// Keeps a rejected caller from using up the processors that it shares with the nodes.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// A kind of request whose cost multiplies.
#[derive(Clone, Copy, Debug)]
pub enum GreedyRequest {
    /// A batch of wrong MACs, each of which is tried with every version of the key.
    MacVersions,
    /// A batch in which each item has another `aad`, which every policy reads.
    Policies,
    RsaSignatures,
    RsaKeyPair,
    /// Evaluates every policy for every token.
    WhoCan,
    AuditSearch,
    LargePlaintexts,
}

impl GreedyRequest {
    pub const ALL: [Self; 7] = [
        Self::MacVersions,
        Self::Policies,
        Self::RsaSignatures,
        Self::RsaKeyPair,
        Self::WhoCan,
        Self::AuditSearch,
        Self::LargePlaintexts,
    ];

    /// The path within the namespace, and the body unless it is a `GET` request.
    fn path_and_body(self) -> (&'static str, Option<Value>) {
        let batch = |items: usize, item: &dyn Fn(usize) -> Value| {
            Some(json!({"batch": (0..items).map(item).collect::<Vec<_>>()}))
        };
        let bytes = |count: usize| Bytes64(vec![7; count]);
        match self {
            Self::MacVersions => {
                let item = |_| json!({"message": bytes(600), "mac": bytes(32)});
                ("keys/mac/verify-mac", batch(BATCH_ITEMS, &item))
            }
            Self::Policies => {
                let aad = |number: usize| Bytes64(format!("row-{number}").into_bytes());
                let item = |number| json!({"plaintext": bytes(1), "aad": aad(number)});
                ("keys/ruled/encrypt", batch(BATCH_ITEMS / 10, &item))
            }
            Self::RsaSignatures => {
                ("keys/rsa/sign", batch(BATCH_ITEMS, &|_| json!({"message": bytes(32)})))
            }
            Self::RsaKeyPair => ("keys/aes/data-key-pair", Some(json!({"algorithm": "rsa-4096"}))),
            Self::WhoCan => ("who-can", Some(json!({"action": "encrypt", "key": "ruled"}))),
            Self::AuditSearch => ("audit/entries?action=destroy_key&page_size=1000", None),
            Self::LargePlaintexts => {
                ("keys/aes/encrypt", batch(11, &|_| json!({"plaintext": bytes(64 << 10)})))
            }
        }
    }
}

/// A namespace with the keys, policies and tokens that make requests expensive.
#[derive(Clone, Debug)]
pub struct GreedyTenant {
    client: Client,
    prefix: String,
    token: String,
    /// The id of the token that sends the requests.
    pub token_id: String,
}

/// How many requests ended with each error code, or with `ok`.
pub type OutcomeCounts = BTreeMap<String, u64>;

impl GreedyTenant {
    /// Creates the namespace `name`, with `size` key versions and tokens, and a tenth as many policies.
    pub async fn create(root: &Client, name: &str, size: usize) -> Result<Self, Error> {
        let prefix = format!("/v1/namespaces/{name}");
        let change = async |method: Method, path: &str, body: Value| {
            let request = Request::change(method, path)?.json(&body)?;
            Ok::<_, Error>(root.call::<Value>(request).await?.value)
        };
        let post = async |path: &str, body: Value| {
            change(Method::POST, &format!("{prefix}/{path}"), body).await
        };
        change(Method::POST, "/v1/namespaces", json!({"name": name})).await?;
        for (name, algorithm) in [
            ("mac", "hmac-sha512"),
            ("rsa", "rsa-4096"),
            ("aes", "aes-256-gcm"),
            ("ruled", "aes-256-gcm"),
        ] {
            let purpose = (name == "rsa").then_some("sign_verify");
            post("keys", json!({"name": name, "algorithm": algorithm, "purpose": purpose})).await?;
        }
        let token = json!({"name": "t", "roles": ["user", "auditor"]});
        for _ in 1..size {
            try_join_all([post("keys/mac/rotate", json!({})), post("tokens", token.clone())])
                .await?;
        }
        let mut policies = vec![r#"action == Action::"verify_mac", resource) when { context has version && context.version == 0 }"#.to_owned()];
        policies.extend((0..size / 10).map(|number| {
            format!(r#"action == Action::"encrypt", resource) when {{ context has aad && context.aad like "*-{number}x*" }}"#)
        }));
        for (number, rest) in policies.iter().enumerate() {
            let text = format!("forbid(principal, {rest};");
            change(Method::PUT, &format!("{prefix}/policies/p{number}"), json!({"text": text}))
                .await?;
        }
        let created = post("tokens", token).await?;
        let text = |field: &str| created[field].as_str().unwrap_or_default().to_owned();
        let token = text("token");
        Ok(Self { client: root.with_token(&token)?, prefix, token, token_id: text("id") })
    }

    /// Returns the same tenant on the connections of `client`, since each carries only so many requests.
    pub fn on_connections_of(&self, client: &Client) -> Result<Self, Error> {
        Ok(Self { client: client.with_token(&self.token)?, ..self.clone() })
    }

    /// Sends one request to a node, without a retry, and returns its error code or `ok`.
    pub async fn send(&self, node: usize, path: &str, body: Option<&Value>) -> String {
        let path = format!("{}/{path}", self.prefix);
        let request = match body {
            Some(body) => Request::new(Method::POST, path, Repeat::Never).json(body),
            None => Ok(Request::new(Method::GET, path, Repeat::Never)),
        };
        self.send_request(node, request.expect("a value is JSON")).await
    }

    async fn send_request(&self, node: usize, request: Request) -> String {
        match self.client.pinned(node).send(request).await.map(|response| response.problem()) {
            Ok(None) => "ok".into(),
            Ok(Some(problem)) => problem.subcode.unwrap_or_else(|| problem.code.as_str().into()),
            Err(_) => "no response".into(),
        }
    }

    /// Keeps `callers` requests of one kind in flight until `end`, and waits for the last response.
    pub async fn flood(
        &self,
        node: usize,
        kind: GreedyRequest,
        callers: usize,
        end: Instant,
    ) -> OutcomeCounts {
        let (path, body) = kind.path_and_body();
        let method = if body.is_some() { Method::POST } else { Method::GET };
        let mut request = Request::new(method, format!("{}/{path}", self.prefix), Repeat::Never);
        if let Some(body) = body {
            request = request.json(&body).expect("a value is JSON");
        }
        let caller = async |_| {
            let mut outcomes = Vec::new();
            while Instant::now() < end {
                let outcome = self.send_request(node, request.clone()).await;
                if outcome != "ok" {
                    sleep(RETRY_DELAY).await;
                }
                outcomes.push(outcome);
            }
            outcomes
        };
        count(join_all((0..callers).map(caller)).await.into_iter().flatten())
    }
}

pub fn count(outcomes: impl IntoIterator<Item = String>) -> OutcomeCounts {
    let mut counts = OutcomeCounts::new();
    for outcome in outcomes {
        *counts.entry(outcome).or_default() += 1;
    }
    counts
}
