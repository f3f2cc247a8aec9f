//! A workload client. Each call is a single attempt against one node, because retries would hide
//! which node responded.

use std::sync::Arc;
use std::time::Duration;

use client::{Client, Error, Repeat, Request};
use http::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use wire::{Bytes64, Ciphertext, Code, CreateKey, Decrypt, Encrypt, Key, KeyState, Plaintext};

use super::acknowledged::Value;
use crate::dev_cluster::DevCluster;
use crate::history::{Action, ObservedResponse, Operation, Outcome, Phase, Recorder};
use crate::random::Random;

/// A cluster that workloads can connect to, whether it runs as local processes or in containers.
pub trait WorkloadTarget {
    /// Returns a new client for all nodes with the given per-attempt timeout. Create one for each
    /// caller, because clones share connections.
    fn client_with(&self, attempt: Duration) -> Client;
}

impl WorkloadTarget for DevCluster {
    fn client_with(&self, attempt: Duration) -> Client {
        self.client_with(attempt)
    }
}

/// A client that runs one operation at a time and records it in the history.
#[derive(Debug)]
pub struct Caller {
    pub(super) number: u32,
    nodes: Vec<Client>,
    recorder: Arc<Recorder>,
    pub random: Random,
}

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(4);

impl Caller {
    pub fn new(
        cluster: &impl WorkloadTarget,
        number: u32,
        recorder: Arc<Recorder>,
        seed: u64,
    ) -> Self {
        let client = cluster.client_with(ATTEMPT_TIMEOUT).with_deadline(ATTEMPT_TIMEOUT);
        let nodes = (0..client.addresses().len()).map(|node| client.pinned(node)).collect();
        Self { number, nodes, recorder, random: Random::new(seed ^ (u64::from(number) << 40)) }
    }

    pub fn any_node(&mut self) -> usize {
        let nodes = self.nodes.len();
        self.random.index(nodes)
    }

    pub async fn create(&self, node: usize, key: &str) -> Outcome {
        let body = CreateKey { name: key.to_owned(), ..CreateKey::default() };
        self.call(node, key, Action::Create, post("", &body), |key| observed_key(&key)).await
    }

    /// Sends `action`, such as describe, rotate or disable, for an existing key through `node`, and
    /// records the outcome.
    pub async fn act(&self, node: usize, key: &str, action: Action) -> Outcome {
        let change = |operation: &str| post(&format!("/{key}/{operation}"), &json!({}));
        let request = match action {
            Action::Describe => Request::get(format!("/v1/keys/{key}")),
            Action::Rotate => change("rotate"),
            Action::Enable => change("enable"),
            Action::Disable => change("disable"),
            Action::ScheduleDestruction => change("schedule-destruction"),
            Action::CancelDestruction => change("cancel-destruction"),
            Action::EnableVersion(version) => change(&format!("versions/{version}/enable")),
            Action::DisableVersion(version) => change(&format!("versions/{version}/disable")),
            Action::Create | Action::Encrypt | Action::Decrypt(_) => {
                unreachable!("{action:?} has a method of its own")
            }
        };
        if let Action::EnableVersion(_) | Action::DisableVersion(_) = action {
            return self
                .call(node, key, action, request, |_: wire::Version| ObservedResponse::Done)
                .await;
        }
        self.call(node, key, action, request, |key| observed_key(&key)).await
    }

    /// Encrypts `len` random bytes through `node`. On success, also returns the ciphertext.
    pub async fn encrypt(
        &mut self,
        node: usize,
        key: &str,
        len: usize,
    ) -> (Outcome, Option<Value>) {
        let seed = self.random.next_u64();
        let aad: Bytes64 = key.to_owned().into_bytes().into();
        let item =
            Encrypt { plaintext: Value::plaintext(seed, len).into(), aad, ..Encrypt::default() };
        let mut value = None;
        let keep = |Ciphertext { ciphertext: Bytes64(ciphertext), version, .. }| {
            value = Some(Value { key: key.to_owned(), version, ciphertext, seed, len });
            ObservedResponse::Used { version }
        };
        (
            self.call(node, key, Action::Encrypt, post(&format!("/{key}/encrypt"), &item), keep)
                .await,
            value,
        )
    }

    /// Decrypts `value` through `node` and checks the plaintext.
    pub async fn decrypt(&self, node: usize, value: &Value) -> Outcome {
        let item = Decrypt {
            ciphertext: value.ciphertext.clone().into(),
            aad: value.aad(),
            ..Decrypt::default()
        };
        let compare = |decrypted: Plaintext| {
            let expected = Value::plaintext(value.seed, value.len);
            if decrypted.plaintext.expose(|bytes| bytes == expected) {
                ObservedResponse::Used { version: decrypted.version }
            } else {
                ObservedResponse::Wrong("other bytes than were encrypted".into())
            }
        };
        let request = post(&format!("/{}/decrypt", value.key), &item);
        self.call(node, &value.key, Action::Decrypt(value.version), request, compare).await
    }

    async fn call<T: DeserializeOwned>(
        &self,
        node: usize,
        key: &str,
        action: Action,
        request: Request,
        observe: impl FnOnce(T) -> ObservedResponse,
    ) -> Outcome {
        let called = self.recorder.now();
        let response = self.nodes[node].send(request).await;
        let receipt = response.as_ref().ok().and_then(|response| response.head().leaf);
        let outcome = outcome(response.and_then(|response| response.json()), observe);
        self.recorder.record(Operation {
            client: self.number,
            node: u32::try_from(node).expect("few nodes"),
            key: key.to_owned(),
            action,
            called,
            returned: self.recorder.now(),
            outcome: outcome.clone(),
            receipt,
        });
        outcome
    }
}

fn post(below_keys: &str, body: &impl Serialize) -> Request {
    Request::new(Method::POST, format!("/v1/keys{below_keys}"), Repeat::Never)
        .json(body)
        .expect("the body serializes")
}

/// Classifies the result of one attempt as a success, a definite failure or unknown.
fn outcome<T>(result: Result<T, Error>, observe: impl FnOnce(T) -> ObservedResponse) -> Outcome {
    match result {
        Ok(value) => Outcome::Ok(observe(value)),
        Err(Error::Problem(problem)) if problem.code == Code::OutcomeUnknown => Outcome::Unknown,
        Err(Error::Problem(problem)) => Outcome::Refused(problem.code.as_str().to_owned()),
        Err(Error::Unreachable { maybe_done: true, .. }) => Outcome::Unknown,
        Err(Error::Unreachable { .. }) => Outcome::Refused("unreachable".to_owned()),
        Err(error @ Error::Protocol { .. }) => {
            Outcome::Ok(ObservedResponse::Wrong(error.to_string()))
        }
        Err(error @ Error::Local(_)) => panic!("{error}"),
    }
}

fn observed_key(key: &Key) -> ObservedResponse {
    let phase = match key.state {
        KeyState::Enabled => Phase::Enabled,
        KeyState::Disabled => Phase::Disabled,
        KeyState::DestructionScheduled => Phase::DestructionScheduled,
        KeyState::Destroyed => Phase::Destroyed,
        KeyState::PendingImport
        | KeyState::PreActive
        | KeyState::Suspended
        | KeyState::Deactivated
        | KeyState::Compromised
        | KeyState::Unknown => {
            return ObservedResponse::Wrong(format!("the state of key {}", key.name));
        }
    };
    ObservedResponse::Key { phase, primary: key.primary_version }
}
