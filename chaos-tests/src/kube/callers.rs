//! A client workload against a Kubernetes Service, which records its history.
//!
//! Each client has its own connection. A failed request is retried once, after a pause, with the
//! same `Idempotency-Key`. A request and its retry count as one operation.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use client::{Client, Error};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::sleep;
use wire::{Bytes64, CreateKey, Decrypt, Encrypt};

use crate::history::{Action, ObservedResponse, Operation, Outcome, Phase, Recorder};
use crate::random::Random;
use crate::sync::lock;

/// The delay before a retry. It exceeds the time that the load balancer needs to notice a dead pod,
/// so that the retry does not reach that pod again.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// The pause between two operations of one client. It leaves CPU time for the nodes, which run on
/// the same machine.
const OPERATION_INTERVAL: Duration = Duration::from_millis(50);
/// How many concurrent clients read back the acknowledged keys and ciphertexts at the end of a
/// test, to check that none was lost.
const READERS: usize = 16;
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

/// The address of a Service and the credentials for it.
#[derive(Clone, Debug)]
pub struct ServiceEndpoint {
    pub address: String,
    pub ca: String,
    pub token: String,
}

/// A set of concurrent clients that create keys, encrypt and decrypt.
#[derive(Debug)]
pub struct ServiceWorkload {
    endpoint: ServiceEndpoint,
    shared: Arc<Shared>,
    stop: Arc<AtomicBool>,
    tasks: Vec<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct Shared {
    recorder: Recorder,
    keys: Mutex<Vec<String>>,
    values: Mutex<Vec<EncryptedValue>>,
    done: AtomicUsize,
    retried: AtomicUsize,
    /// The start time and errors of each request that also failed when retried.
    failed: Mutex<Vec<(u64, String)>>,
    /// Failed requests that started before this time are ignored.
    since: AtomicU64,
}

#[derive(Clone, Debug)]
struct EncryptedValue {
    key: String,
    version: u32,
    plaintext: Vec<u8>,
    ciphertext: Vec<u8>,
}

impl ServiceEndpoint {
    /// Returns a new API client with its own connection to the Kubernetes Service. Cloning an
    /// existing client would share its connection instead.
    pub fn client(&self) -> Client {
        Client::builder([self.address.clone()])
            .ca_pem(self.ca.clone())
            .token(self.token.clone())
            .attempt_timeout(ATTEMPT_TIMEOUT)
            .build()
            .expect("the address is valid")
    }
}

impl ServiceWorkload {
    pub fn start(endpoint: &ServiceEndpoint, callers: u32, seed: u64) -> Self {
        let shared = Arc::new(Shared::default());
        let stop = Arc::new(AtomicBool::new(false));
        let tasks = (0..callers).map(|number| {
            let shared = Arc::clone(&shared);
            let stop = Arc::clone(&stop);
            let random = Random::new(seed ^ (u64::from(number) << 40));
            let mut caller = Caller {
                number,
                client: endpoint.client().pinned(0),
                shared,
                random,
                keys_created: 0,
            };
            tokio::spawn(async move {
                while !stop.load(Ordering::Relaxed) {
                    caller.work().await;
                    sleep(OPERATION_INTERVAL).await;
                }
            })
        });
        let tasks = tasks.collect();
        Self { endpoint: endpoint.clone(), shared, stop, tasks }
    }

    /// How many operations have ended so far.
    pub fn done(&self) -> usize {
        self.shared.done.load(Ordering::Relaxed)
    }

    /// Returns the errors of the requests that failed on both the first attempt and the retry.
    pub fn failed(&self) -> Vec<String> {
        let since = self.shared.since.load(Ordering::Relaxed);
        let failed = lock(&self.shared.failed);
        failed
            .iter()
            .filter(|(begun, _)| *begun >= since)
            .map(|(_, description)| description.clone())
            .collect()
    }

    /// Excludes the requests started so far from the failures that this workload reports.
    pub fn reset_failures(&self) {
        self.shared.since.store(self.shared.recorder.now(), Ordering::Relaxed);
    }

    /// Returns how many requests were retried because their first attempt failed.
    pub fn retried(&self) -> usize {
        self.shared.retried.load(Ordering::Relaxed)
    }

    pub fn recorder(&self) -> &Recorder {
        &self.shared.recorder
    }

    pub async fn stop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for task in self.tasks.drain(..) {
            task.await.expect("a caller does not panic");
        }
    }

    /// Returns how many keys and ciphertexts were acknowledged, and how many of them are no longer
    /// usable.
    pub async fn lost(&self) -> (usize, usize) {
        let keys = lock(&self.shared.keys).clone();
        let values = lock(&self.shared.values).clone();
        let acknowledged = keys.len() + values.len();
        let keys = Arc::new(keys);
        let values = Arc::new(values);
        let mut readers = JoinSet::new();
        for first in 0..READERS {
            let client = self.endpoint.client();
            let keys = keys.clone();
            let values = values.clone();
            readers.spawn(async move {
                let mut lost = 0;
                for key in keys.iter().skip(first).step_by(READERS) {
                    lost += usize::from(client.key(key).await.is_err());
                }
                for value in values.iter().skip(first).step_by(READERS) {
                    let decrypted = client.decrypt(&value.key, &value.request()).await;
                    let good = decrypted.is_ok_and(|decrypted| {
                        decrypted.plaintext.expose(|it| it == value.plaintext)
                    });
                    lost += usize::from(!good);
                }
                lost
            });
        }
        (acknowledged, readers.join_all().await.into_iter().sum())
    }
}

impl EncryptedValue {
    fn request(&self) -> Decrypt {
        Decrypt {
            ciphertext: self.ciphertext.clone().into(),
            aad: Vec::new().into(),
            ..Decrypt::default()
        }
    }
}

/// A request that a workload client can send.
enum Request {
    Create(String),
    Encrypt { key: String, plaintext: Vec<u8> },
    Decrypt(EncryptedValue),
}

impl Request {
    fn key(&self) -> &str {
        match self {
            Self::Create(key)
            | Self::Encrypt { key, .. }
            | Self::Decrypt(EncryptedValue { key, .. }) => key,
        }
    }

    fn action(&self) -> Action {
        match self {
            Self::Create(_) => Action::Create,
            Self::Encrypt { .. } => Action::Encrypt,
            Self::Decrypt(value) => Action::Decrypt(value.version),
        }
    }

    async fn send(&self, client: &Client, shared: &Shared) -> Result<ObservedResponse, Error> {
        match self {
            Self::Create(name) => {
                let body = CreateKey { name: name.clone(), ..CreateKey::default() };
                let key = client.create_key(&body).await?;
                lock(&shared.keys).push(name.clone());
                Ok(ObservedResponse::Key { phase: Phase::Enabled, primary: key.primary_version })
            }
            Self::Encrypt { key, plaintext } => {
                let body = Encrypt {
                    plaintext: plaintext.clone().into(),
                    aad: Vec::new().into(),
                    ..Encrypt::default()
                };
                let encrypted = client.encrypt(key, &body).await?;
                let (version, Bytes64(ciphertext)) = (encrypted.version, encrypted.ciphertext);
                let key = key.clone();
                let plaintext = plaintext.clone();
                lock(&shared.values).push(EncryptedValue { key, version, plaintext, ciphertext });
                Ok(ObservedResponse::Used { version })
            }
            Self::Decrypt(value) => {
                let decrypted = client.decrypt(&value.key, &value.request()).await?;
                Ok(if decrypted.plaintext.expose(|bytes| bytes == value.plaintext) {
                    ObservedResponse::Used { version: decrypted.version }
                } else {
                    ObservedResponse::Wrong("other bytes than were encrypted".into())
                })
            }
        }
    }
}

struct Caller {
    number: u32,
    client: Client,
    shared: Arc<Shared>,
    random: Random,
    keys_created: usize,
}

impl Caller {
    fn next(&mut self) -> Request {
        let keys = lock(&self.shared.keys);
        let values = lock(&self.shared.values);
        let roll = self.random.within(0..100);
        if roll < 10 || keys.is_empty() {
            self.keys_created += 1;
            Request::Create(format!("k{}-{}", self.number, self.keys_created))
        } else if roll < 50 || values.is_empty() {
            let key = keys[self.random.index(keys.len())].clone();
            Request::Encrypt { key, plaintext: self.random.bytes(64) }
        } else {
            Request::Decrypt(values[self.random.index(values.len())].clone())
        }
    }

    /// Sends a request, and repeats it once if it fails.
    async fn work(&mut self) {
        let request = self.next();
        let client = if let Request::Create(_) = request {
            let name = format!("{:016x}{:016x}", self.random.next_u64(), self.random.next_u64());
            let named = self.client.with_header(wire::header::IDEMPOTENCY_KEY, &name);
            named.expect("it is a header")
        } else {
            self.client.clone()
        };
        let shared = &self.shared;
        let called = shared.recorder.now();
        let mut result = request.send(&client, shared).await;
        let attempts = 1 + u32::from(result.is_err());
        let mut unknown = false;
        if let Err(first) = &result {
            unknown = !first.is_definite();
            let first = first.to_string();
            shared.retried.fetch_add(1, Ordering::Relaxed);
            sleep(RETRY_DELAY).await;
            result = request.send(&client, shared).await;
            if let Err(second) = &result {
                let at = shared.recorder.now() / 1_000_000;
                let description = request.action();
                let key = request.key();
                let description =
                    format!("{at} ms: {description:?} of {key}: {first}; then: {second}");
                lock(&shared.failed).push((called, description));
            }
        }
        let outcome = match result {
            Ok(response) => Outcome::Ok(response),
            Err(error) if unknown || !error.is_definite() => Outcome::Unknown,
            Err(error) => {
                let code = error.code().map_or("unreachable", |code| code.as_str());
                Outcome::Refused(code.to_owned())
            }
        };
        shared.recorder.record(Operation {
            client: self.number,
            attempts,
            ..Operation::new(
                request.key(),
                request.action(),
                called..shared.recorder.now(),
                outcome,
            )
        });
        shared.done.fetch_add(1, Ordering::Relaxed);
    }
}
