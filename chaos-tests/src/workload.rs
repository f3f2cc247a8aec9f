//! Client workloads that record every operation.
//!
//! An individual [`Caller`] can record into the same history as a background [`Load`].

mod acknowledged;
mod acme;
mod aws;
mod backup;
mod caller;
mod command;
mod credentials;
mod final_reads;
mod key_pool;
mod kmip;
mod mixed;
mod options;
mod pacing;
mod rest;
mod retry;
mod signing;
mod tracked_key;
mod vault;
mod xks;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

pub use self::acknowledged::{AcknowledgedData, Value};
pub use self::acme::AcmeLoad;
pub use self::backup::{BackupLoad, decrypt_all};
pub use self::caller::{Caller, WorkloadTarget};
pub use self::kmip::KmipLoad;
use self::mixed::MixedWorkload;
pub use self::options::WorkloadOptions;
pub use self::signing::SigningLoad;
use crate::history::{Action, Outcome, Recorder};
use crate::random::Random;
use crate::sync::lock;

/// A set of clients that send requests in the background.
#[derive(Debug)]
pub struct Load {
    pub recorder: Arc<Recorder>,
    /// The results of [`Load::values`] or [`Load::changes`].
    pub acknowledged: Arc<AcknowledgedData>,
    stop: CancellationToken,
    callers: Vec<JoinHandle<()>>,
    mixed: Option<Arc<MixedWorkload>>,
}

/// How many keys and ciphertexts [`Load::values`] creates before it switches to decrypting only.
#[derive(Clone, Copy, Debug)]
pub struct LoadSize {
    pub keys: usize,
    pub values: usize,
}

/// The pause after a failed request.
const ERROR_BACKOFF: Duration = Duration::from_millis(20);

const VALUE_BYTES: Range<usize> = 1..65_537;

impl Load {
    /// Starts clients that create `load_size` keys and ciphertexts through random nodes, and keep
    /// decrypting until stopped. Acknowledged results are kept for later verification.
    pub fn values(
        cluster: &impl WorkloadTarget,
        clients: u32,
        load_size: LoadSize,
        seed: u64,
    ) -> Self {
        let next_key = Arc::new(AtomicUsize::new(0));
        Self::start(cluster, clients, seed, move |mut caller, acknowledged, stop| {
            let next_key = Arc::clone(&next_key);
            async move {
                while !stop.is_cancelled() {
                    let node = caller.any_node();
                    let (keys, values) = acknowledged.size();
                    // Spread key creation evenly over the run, in proportion to the ciphertexts
                    // produced.
                    let due = (values + 1) * load_size.keys / load_size.values.max(1) + 1;
                    if keys < load_size.keys && keys < due {
                        // Use a new name for each attempt, because a create with an unknown outcome
                        // may have succeeded.
                        let name = format!("key-{}", next_key.fetch_add(1, Ordering::Relaxed));
                        if let Outcome::Ok(_) = caller.create(node, &name).await {
                            acknowledged.add_key(name);
                        }
                    } else if values < load_size.values && caller.random.percent(60) {
                        let keys = acknowledged.keys();
                        let key = &keys[caller.random.index(keys.len())];
                        let len = random_len(&mut caller.random);
                        if let (_, Some(value)) = caller.encrypt(node, key, len).await {
                            acknowledged.add_value(value);
                        }
                    } else if let Some(value) = acknowledged.any_value(&mut caller.random) {
                        caller.decrypt(node, &value).await;
                    }
                }
            }
        })
    }

    /// Starts a write-heavy workload. Each client creates and rotates its own keys, and encrypts
    /// with each new version to prove that it exists. Acknowledged results are kept for later
    /// verification.
    pub fn changes(cluster: &impl WorkloadTarget, clients: u32, seed: u64) -> Self {
        Self::start(cluster, clients, seed, |mut caller, acknowledged, stop| async move {
            let mut created = 0;
            let mut own = Vec::new();
            while !stop.is_cancelled() {
                let node = caller.any_node();
                let roll = caller.random.within(0..100);
                let changed = if roll < 50 || own.is_empty() {
                    // Use a new name for each attempt, because a create with an unknown outcome may
                    // have succeeded.
                    created += 1;
                    let key = format!("c{}-{created}", caller.number);
                    let outcome = caller.create(node, &key).await;
                    if let Outcome::Ok(_) = outcome {
                        acknowledged.add_key(key.clone());
                        own.push(key.clone());
                    }
                    Some((key, outcome))
                } else if roll < 70 {
                    let key = own[caller.random.index(own.len())].clone();
                    let outcome = caller.act(node, &key, Action::Rotate).await;
                    Some((key, outcome))
                } else {
                    None
                };
                match changed {
                    Some((key, Outcome::Ok(_))) => {
                        let node = caller.any_node();
                        if let (_, Some(value)) = caller.encrypt(node, &key, 64).await {
                            acknowledged.add_value(value);
                        }
                    }
                    // The cluster is unavailable. Back off to leave CPU time for the nodes.
                    Some(_) => tokio::time::sleep(ERROR_BACKOFF).await,
                    None => {
                        if let Some(value) = acknowledged.any_value(&mut caller.random)
                            && !matches!(caller.decrypt(node, &value).await, Outcome::Ok(_))
                        {
                            tokio::time::sleep(ERROR_BACKOFF).await;
                        }
                    }
                }
            }
        })
    }

    /// Starts the chaos tool's workload: clients that use, change and revoke a few shared keys, lose
    /// their access, and retry on other nodes.
    pub fn mixed(cluster: &impl WorkloadTarget, options: &WorkloadOptions, seed: u64) -> Self {
        let recorder = Arc::default();
        let stop = CancellationToken::new();
        let (mixed, callers) =
            MixedWorkload::start(cluster, options, seed, &recorder, stop.clone());
        Self { recorder, acknowledged: Arc::default(), stop, callers, mixed: Some(mixed) }
    }

    fn start<W, F>(cluster: &impl WorkloadTarget, clients: u32, seed: u64, work: W) -> Self
    where
        W: Fn(Caller, Arc<AcknowledgedData>, CancellationToken) -> F,
        F: Future<Output = ()> + Send + 'static,
    {
        let recorder = Arc::new(Recorder::default());
        let acknowledged = Arc::new(AcknowledgedData::default());
        let stop = CancellationToken::new();
        let callers = (0..clients)
            .map(|number| {
                let caller = Caller::new(cluster, number, Arc::clone(&recorder), seed);
                tokio::spawn(work(caller, Arc::clone(&acknowledged), stop.clone()))
            })
            .collect();
        Self { recorder, acknowledged, stop, callers, mixed: None }
    }

    /// Returns an extra client that records its operations in this workload's history.
    pub fn caller(&self, cluster: &impl WorkloadTarget, number: u32) -> Caller {
        Caller::new(cluster, number, Arc::clone(&self.recorder), u64::from(number))
    }

    /// How many operations of [`Load::mixed`] have succeeded through the External Key Store API.
    pub fn xks_successes(&self) -> u64 {
        self.mixed
            .as_ref()
            .map_or(0, |mixed| mixed.credentials.xks_successes.load(Ordering::Relaxed))
    }

    /// Removes and returns the ciphertexts of a [`Load::mixed`] with `has_backup`.
    pub fn take_ciphertexts(&self) -> Vec<Value> {
        let take = |mixed: &Arc<MixedWorkload>| std::mem::take(&mut lock(&mixed.pool).ciphertexts);
        self.mixed.as_ref().map_or_default(take)
    }

    /// Stops the callers after their current operation.
    pub async fn stop(&mut self) {
        self.stop.cancel();
        for caller in self.callers.drain(..) {
            caller.await.expect("a caller does not panic");
        }
        if let Some(mixed) = &self.mixed {
            mixed.follow_ups.close();
            mixed.follow_ups.wait().await;
        }
    }

    /// Describes every key of a stopped [`Load::mixed`] through every node, enables it and decrypts
    /// with each version, and then tries every revoked principal. Gives up if the cluster is down.
    pub async fn final_reads(&self, cluster: &impl WorkloadTarget) {
        if let Some(mixed) = &self.mixed {
            final_reads::run(cluster, mixed, &self.recorder).await;
        }
    }
}

/// Returns a random plaintext length, distributed log-uniformly.
fn random_len(random: &mut Random) -> usize {
    let magnitude = random.within(0..17);
    let len = (1 << magnitude) + random.within(0..(1 << magnitude));
    usize::try_from(len).expect("small").clamp(VALUE_BYTES.start, VALUE_BYTES.end - 1)
}
