//! A client that sends commands and records them in the history.

use std::sync::Arc;
use std::time::Duration;

use client::Client;

use super::acknowledged::Value;
use super::command::{Command, Credential, Reply};
use super::retry::{ATTEMPT_TIMEOUT, Completion, retry};
use super::{aws, rest, vault, xks};
use crate::aws::AwsCaller;
use crate::dev_cluster::DevCluster;
use crate::history::{Action, Nanos, Operation, Outcome, Recorder};
use crate::random::Random;

/// A cluster that workloads can connect to, whether it runs as local processes or in containers.
pub trait WorkloadTarget {
    /// Returns a new client for all nodes with the given per-attempt timeout. Create one for each
    /// caller, because clones share connections.
    fn client_with(&self, attempt: Duration) -> Client;

    /// Like `client_with`, for the nodes' Vault listeners. With `None`, only the native API is used.
    fn vault_client_with(&self, _attempt: Duration) -> Option<Client> {
        None
    }

    /// A caller for each node's AWS listener, if there are such listeners.
    fn aws_callers_with(&self, _attempt: Duration) -> Option<Vec<AwsCaller>> {
        None
    }
}

impl WorkloadTarget for DevCluster {
    fn client_with(&self, attempt: Duration) -> Client {
        self.client_with(attempt)
    }
}

/// A client that runs one operation at a time and records it in the history.
///
/// Each public method makes a single attempt, so that a test can check how one node responds.
#[derive(Debug)]
pub struct Caller {
    pub(super) number: u32,
    nodes: Vec<Client>,
    /// If not empty, retried encryptions and decryptions use Vault's API.
    vault_nodes: Vec<Client>,
    /// The nodes' AWS listeners, if any. Commands on external keys go through their XKS API. Every
    /// third caller also sends its other commands through the AWS KMS API, if they use the initial
    /// credential.
    aws_nodes: Vec<AwsCaller>,
    recorder: Arc<Recorder>,
    /// Whether reads are recorded with [`Operation::final_read`].
    pub(super) marks_final_reads: bool,
    pub random: Random,
}

/// Callers take turns at the native API, Vault's API and the AWS KMS API.
const PROTOCOLS: u32 = 3;
const SINGLE_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(4);

impl Caller {
    pub fn new(
        cluster: &impl WorkloadTarget,
        number: u32,
        recorder: Arc<Recorder>,
        seed: u64,
    ) -> Self {
        Self::with_client(&cluster.client_with(SINGLE_ATTEMPT_TIMEOUT), number, recorder, seed)
    }

    /// Returns a caller with a shorter timeout, which leaves time to try other nodes.
    pub(super) fn for_retries(
        cluster: &impl WorkloadTarget,
        number: u32,
        recorder: &Arc<Recorder>,
        seed: u64,
    ) -> Self {
        let vault = cluster.vault_client_with(ATTEMPT_TIMEOUT).filter(|_| number % PROTOCOLS == 1);
        let aws = cluster.aws_callers_with(ATTEMPT_TIMEOUT);
        let caller = Self::with_client(
            &cluster.client_with(ATTEMPT_TIMEOUT),
            number,
            Arc::clone(recorder),
            seed,
        );
        Self {
            vault_nodes: vault.as_ref().map_or_default(per_node),
            aws_nodes: aws.unwrap_or_default(),
            ..caller
        }
    }

    pub(super) fn with_client(
        client: &Client,
        number: u32,
        recorder: Arc<Recorder>,
        seed: u64,
    ) -> Self {
        let nodes = per_node(client);
        let vault_nodes = Vec::new();
        let aws_nodes = Vec::new();
        let random = Random::new(seed ^ (u64::from(number) << 40));
        Self { number, nodes, vault_nodes, aws_nodes, recorder, marks_final_reads: false, random }
    }

    pub(super) fn node_count(&self) -> usize {
        self.nodes.len()
    }

    pub fn any_node(&mut self) -> usize {
        self.random.index(self.nodes.len())
    }

    pub async fn create(&self, node: usize, key: &str) -> Outcome {
        self.act(node, key, Action::Create).await
    }

    /// Sends `action`, such as describe, rotate or disable, through `node`.
    pub async fn act(&self, node: usize, key: &str, action: Action) -> Outcome {
        self.send_once(node, &Command::manage(key, action)).await.outcome
    }

    /// Encrypts `len` random bytes through `node`. On success, also returns the ciphertext.
    pub async fn encrypt(
        &mut self,
        node: usize,
        key: &str,
        len: usize,
    ) -> (Outcome, Option<Value>) {
        let command = Command::Encrypt { key: key.to_owned(), seed: self.random.next_u64(), len };
        let Reply { outcome, value, .. } = self.send_once(node, &command).await;
        (outcome, value)
    }

    /// Decrypts `value` through `node` and checks the plaintext.
    pub async fn decrypt(&self, node: usize, value: &Value) -> Outcome {
        self.send_once(node, &Command::Decrypt(value.clone())).await.outcome
    }

    async fn send_once(&self, node: usize, command: &Command) -> Reply {
        self.send_once_as(node, command, &Credential::Initial).await
    }

    pub(super) async fn send_once_as(
        &self,
        node: usize,
        command: &Command,
        credential: &Credential,
    ) -> Reply {
        let _in_flight = self.recorder.track_operation();
        let called = self.recorder.now();
        let reply = rest::send(&self.nodes[node], command, credential, None).await;
        let completion = Completion { reply, node, attempts: 1, last_error: None };
        self.record(command, credential, called, &completion);
        completion.reply
    }

    /// Sends `command` to `first_node` and, if needed, to other nodes. Records one operation.
    pub(super) async fn send_with_retries(
        &self,
        first_node: usize,
        command: &Command,
        credential: &Credential,
    ) -> Completion {
        let _in_flight = self.recorder.track_operation();
        let called = self.recorder.now();
        let action = command.action();
        let idempotency_key =
            (!action.is_read()).then(|| format!("chaos-{}-{called}", self.number));
        let idempotency_key = idempotency_key.as_deref();
        let attempt = |node: usize| async move {
            let is_external = command.is_on_external_key();
            let reply = match (self.aws_nodes.get(node), credential.xks_key(), credential) {
                (Some(caller), Some(key), _) if is_external => {
                    xks::send(caller, key, command).await
                }
                (Some(caller), _, Credential::Initial)
                    if !is_external && self.number % PROTOCOLS == 2 =>
                {
                    aws::send(caller, command).await
                }
                _ => None,
            };
            if let Some(reply) = reply {
                return reply;
            }
            let vault = self.vault_nodes.get(node).filter(|_| !is_external);
            match vault.zip(vault::request(command)) {
                Some((client, request)) => vault::send(client, request, command, credential).await,
                None => rest::send(&self.nodes[node], command, credential, idempotency_key).await,
            }
        };
        let completion = retry(action, first_node, self.nodes.len(), attempt).await;
        self.record(command, credential, called, &completion);
        completion
    }

    fn record(
        &self,
        command: &Command,
        credential: &Credential,
        called: Nanos,
        completion: &Completion,
    ) {
        let principal = match (command, credential) {
            (Command::Revoke(principal), _) | (_, Credential::Principal(principal)) => {
                Some(principal.name.clone())
            }
            _ => None,
        };
        self.recorder.record(Operation {
            client: self.number,
            node: u32::try_from(completion.node).expect("few nodes"),
            key: command.key().to_owned(),
            action: command.action(),
            called,
            returned: self.recorder.now(),
            outcome: completion.reply.outcome.clone(),
            receipt: completion.reply.receipt,
            replayed: completion.reply.replayed,
            attempts: completion.attempts,
            last_error: completion.last_error.clone(),
            principal,
            final_read: self.marks_final_reads && command.action().is_read(),
        });
    }
}

fn per_node(client: &Client) -> Vec<Client> {
    (0..client.addresses().len()).map(|node| client.pinned(node)).collect()
}
