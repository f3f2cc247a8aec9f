//! A client that signs with two linked keys beside the main workload, and keeps disabling and
//! enabling one of them.
//!
//! It runs one operation at a time, so it knows when that key must not sign.

use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use base64::prelude::{BASE64_STANDARD, Engine};
use client::{Client, Error, Repeat, Request};
use http::Method;
use serde_json::json;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use wire::{Bytes64, Code, Key, Sign};

use super::WorkloadTarget;
use super::retry::ATTEMPT_TIMEOUT;
use crate::checks::signing::Signatures;
use crate::dev_cluster::SigningToken;
use crate::history::Recorder;
use crate::program::ProgramError;
use crate::random::Random;

const TOKEN: &str = "chaos";
/// The names of the keys, which are also the labels of their objects.
const PERMANENT_KEY: &str = "linked-permanent";
const REVOCABLE_KEY: &str = "linked-revocable";
/// The pause between two operations.
const INTERVAL: Duration = Duration::from_millis(20);
/// How long the client tries its final signatures.
const FINAL_TIMEOUT: Duration = Duration::from_secs(30);

/// The running client.
#[derive(Debug)]
pub struct SigningLoad {
    stop: CancellationToken,
    client: JoinHandle<SigningClient>,
}

#[derive(Debug)]
struct SigningClient {
    admin: Client,
    recorder: Arc<Recorder>,
    random: Random,
    permanent: LinkedKey,
    revocable: LinkedKey,
    /// The acknowledged changes of the revocable key. It is disabled while their number is odd.
    changes: u64,
    /// Whether the next change was sent, and may still take effect.
    is_changing: bool,
    signatures: Signatures,
}

#[derive(Clone, Debug)]
struct LinkedKey {
    name: &'static str,
    /// The uncompressed point.
    public: Vec<u8>,
}

impl SigningLoad {
    /// Creates the token that the nodes must have before the client starts.
    pub fn create_token() -> Result<SigningToken, ProgramError> {
        let token = SigningToken::create(TOKEN)?;
        token.generate("EC:prime256v1", PERMANENT_KEY, "01")?;
        token.generate("EC:prime256v1", REVOCABLE_KEY, "02")?;
        Ok(token)
    }

    /// Links the keys, and starts to use them. Only the clock of `recorder` is used.
    pub async fn start(
        cluster: &impl WorkloadTarget,
        recorder: Arc<Recorder>,
        seed: u64,
    ) -> Result<Self, Error> {
        let admin = cluster.client_with(ATTEMPT_TIMEOUT);
        let mut client = SigningClient {
            permanent: LinkedKey::link(&admin, PERMANENT_KEY).await?,
            revocable: LinkedKey::link(&admin, REVOCABLE_KEY).await?,
            random: Random::new(seed),
            changes: 0,
            is_changing: false,
            signatures: Signatures::default(),
            admin,
            recorder,
        };
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let client = tokio::spawn(async move {
            while stopped.run_until_cancelled(sleep(INTERVAL)).await.is_some() {
                client.step().await;
            }
            client
        });
        Ok(Self { stop, client })
    }

    /// Stops the client, which then signs through every node.
    pub async fn finish(self) -> Signatures {
        self.stop.cancel();
        let mut client = self.client.await.expect("the client does not panic");
        let deadline = Instant::now() + FINAL_TIMEOUT;
        let key = client.permanent.clone();
        for index in 0..client.admin.addresses().len() {
            let node = client.admin.pinned(index);
            while let Err(error) = client.sign(&node, &key).await {
                if Instant::now() >= deadline {
                    client.signatures.report(format!(
                        "After the faults, signing through n{} still fails: {error}",
                        index + 1
                    ));
                    break;
                }
                sleep(INTERVAL).await;
            }
        }
        client.signatures
    }
}

impl LinkedKey {
    async fn link(admin: &Client, name: &'static str) -> Result<Self, Error> {
        let request = Request::change(Method::POST, format!("/v1/keys/{name}/link"))?;
        let body = json!({"link": {"token": TOKEN, "object": name}});
        admin.call::<Key>(request.json(&body)?).await?;
        Ok(Self { name, public: admin.public_key(name, None).await?.raw.0 })
    }

    /// Verifies a signature in Base64, without the server's code.
    fn has_signed(&self, message: &[u8], signature: &str) -> bool {
        let public = UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, &self.public);
        BASE64_STANDARD.decode(signature).is_ok_and(|der| public.verify(message, &der).is_ok())
    }
}

impl SigningClient {
    async fn step(&mut self) {
        let node = self.any_node();
        let roll = self.random.within(0..100);
        if roll < 60 {
            let called = self.recorder.now();
            let key = self.permanent.clone();
            if self.sign(&node, &key).await.is_ok() {
                self.signatures.successes.push(called..self.recorder.now());
            }
            return;
        }
        if roll >= 90 || self.is_changing {
            // Requests may fail during faults.
            let _ = self.change_state(&node).await;
        }
        // A node is most likely to be outdated just after a revocation.
        let other = self.any_node();
        self.sign_with_revocable_key(&other).await;
    }

    fn any_node(&mut self) -> Client {
        self.admin.pinned(self.random.index(self.admin.addresses().len()))
    }

    /// All attempts of one change have the same idempotency key, so a success settles them all.
    async fn change_state(&mut self, node: &Client) -> Result<(), Error> {
        let operation = if self.changes.is_multiple_of(2) { "disable" } else { "enable" };
        let path = format!("/v1/keys/{REVOCABLE_KEY}/{operation}");
        let repeat = Repeat::WithKey(format!("chaos-linked-{}", self.changes));
        self.is_changing = true;
        node.call::<Key>(Request::new(Method::POST, path, repeat).json(&json!({}))?).await?;
        self.is_changing = false;
        self.changes += 1;
        Ok(())
    }

    async fn sign_with_revocable_key(&mut self, node: &Client) {
        let is_revoked = !self.changes.is_multiple_of(2) && !self.is_changing;
        let key = self.revocable.clone();
        match self.sign(node, &key).await {
            Ok(()) if is_revoked => self.signatures.report(format!(
                "{REVOCABLE_KEY} signed although the request started after it was disabled (P3)."
            )),
            Err(error) if is_revoked && error.code() == Some(Code::WrongState) => {
                self.signatures.denied += 1;
            }
            Ok(()) | Err(_) => {}
        }
    }

    /// Signs a random message, and reports a wrong signature.
    async fn sign(&mut self, node: &Client, key: &LinkedKey) -> Result<(), Error> {
        let message = self.random.bytes(32);
        let item = Sign { message: Some(Bytes64(message.clone())), ..Sign::default() };
        let signature = node.sign(key.name, &item).await?.signature;
        if key.has_signed(&message, &signature) {
            self.signatures.verified += 1;
        } else {
            self.signatures.report(format!(
                "{} released the wrong signature {signature} for the message {}.",
                key.name,
                hex::encode(message)
            ));
        }
        Ok(())
    }
}
