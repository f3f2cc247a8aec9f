//! The workload of a total loss. It keeps making new key material, uses it as early as it can, and
//! never undoes a revocation.
//!
//! Each client has one job, so that those that wait for the bucket do not hold up the others.

mod read_back;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

pub use self::read_back::decrypt_all;
use super::command::{Command, Credential};
use super::credentials::Credentials;
use super::{AcknowledgedData, Caller, WorkloadOptions, WorkloadTarget, lock};
use crate::history::{Action, Recorder};

/// Longer than a write waits for its increment.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const PERMANENT_PREFIX: &str = "permanent-";
/// How many of the latest creations and rotations [`Job::UseNewMaterial`] chooses from.
const RECENT_CHANGES: usize = 4;
const JOBS: [Job; 6] = [
    Job::Create,
    Job::Rotate,
    Job::UseNewMaterial,
    Job::UseExistingKey,
    Job::RevokeKey,
    Job::RevokeAccess,
];

/// Running clients that keep every ciphertext that they receive.
#[derive(Debug)]
pub struct BackupLoad {
    state: Arc<LoadState>,
    stop: CancellationToken,
    clients: JoinSet<()>,
}

#[derive(Clone, Copy)]
enum Job {
    Create,
    Rotate,
    UseNewMaterial,
    UseExistingKey,
    RevokeKey,
    RevokeAccess,
}

#[derive(Debug)]
struct LoadState {
    acknowledged: AcknowledgedData,
    /// The key of each creation and rotation, which is added before the request is sent.
    changed_keys: Mutex<Vec<String>>,
    /// Principals are numbered, so only one client at a time may add one.
    credentials: tokio::sync::Mutex<Credentials>,
}

impl BackupLoad {
    /// The number of clients with which every job has one.
    pub const CLIENTS_MIN: u64 = JOBS.len() as u64;

    /// Starts the clients. Of the options, only `clients` and `rate` apply.
    pub fn start(
        cluster: &impl WorkloadTarget,
        options: &WorkloadOptions,
        recorder: &Arc<Recorder>,
        seed: u64,
    ) -> Self {
        let stop = CancellationToken::new();
        let credentials = Credentials::new(cluster.client_with(REQUEST_TIMEOUT).pinned(0));
        let state = Arc::new(LoadState {
            acknowledged: AcknowledgedData::default(),
            changed_keys: Mutex::default(),
            credentials: credentials.into(),
        });
        // A step has about two operations.
        let mean_pause_us = 2_000_000 * u64::from(options.clients) / u64::from(options.rate);
        let mut clients = JoinSet::new();
        for (number, job) in (0..options.clients).zip(JOBS.into_iter().cycle()) {
            let client = cluster.client_with(REQUEST_TIMEOUT);
            let mut caller = Caller::with_client(&client, number, Arc::clone(recorder), seed);
            let state = Arc::clone(&state);
            let stop = stop.clone();
            clients.spawn(async move {
                while !stop.is_cancelled() {
                    state.step(job, &mut caller).await;
                    sleep(Duration::from_micros(caller.random.within(0..2 * mean_pause_us))).await;
                }
            });
        }
        Self { state, stop, clients }
    }

    /// Whether this is a key of the workload that stays enabled, with all its versions.
    pub fn is_never_revoked(key: &str) -> bool {
        key.starts_with(PERMANENT_PREFIX)
    }

    /// Stops the clients after their current step.
    pub async fn stop(&mut self) {
        self.stop.cancel();
        std::mem::take(&mut self.clients).join_all().await;
    }
}

impl LoadState {
    /// Does a job once. Returns `None` if there is nothing to do it with yet.
    async fn step(&self, job: Job, caller: &mut Caller) -> Option<()> {
        let node = caller.any_node();
        match job {
            Job::Create => {
                let is_permanent = caller.random.percent(40);
                let prefix = if is_permanent { PERMANENT_PREFIX } else { "revocable-" };
                let key = format!("{prefix}{:x}", caller.random.next_u64());
                self.add_version(caller, &key, Action::Create).await;
            }
            Job::Rotate => {
                let value = self.acknowledged.any_value(&mut caller.random)?;
                self.add_version(caller, &value.key, Action::Rotate).await;
            }
            Job::UseNewMaterial => {
                let age = caller.random.index(RECENT_CHANGES);
                let key = lock(&self.changed_keys).iter().nth_back(age)?.clone();
                self.encrypt(caller, &key).await;
            }
            Job::UseExistingKey => {
                let value = self.acknowledged.any_value(&mut caller.random)?;
                caller.decrypt(node, &value).await;
                self.encrypt(caller, &value.key).await;
            }
            Job::RevokeKey => self.revoke_key(caller).await?,
            Job::RevokeAccess => self.revoke_access(caller).await?,
        }
        Some(())
    }

    async fn add_version(&self, caller: &mut Caller, key: &str, action: Action) {
        lock(&self.changed_keys).push(key.to_owned());
        let node = caller.any_node();
        caller.act(node, key, action).await;
        self.encrypt(caller, key).await;
    }

    async fn encrypt(&self, caller: &mut Caller, key: &str) {
        let node = caller.any_node();
        if let (_, Some(value)) = caller.encrypt(node, key, 64).await {
            self.acknowledged.add_value(value);
        }
    }

    async fn revoke_key(&self, caller: &mut Caller) -> Option<()> {
        // Most ciphertexts belong to permanent keys, because the others soon stop encrypting.
        let value = (0..20)
            .filter_map(|_| self.acknowledged.any_value(&mut caller.random))
            .find(|value| !BackupLoad::is_never_revoked(&value.key))?;
        let action = match caller.random.index(10) {
            0 => Action::ScheduleDestruction,
            1..5 => Action::Disable,
            _ => Action::DisableVersion(value.version),
        };
        let node = caller.any_node();
        caller.act(node, &value.key, action).await;
        let node = caller.any_node();
        caller.decrypt(node, &value).await;
        Some(())
    }

    /// Adds a principal, and revokes the previous one, which the backup probably has by now.
    async fn revoke_access(&self, caller: &mut Caller) -> Option<()> {
        let credentials = self.credentials.try_lock().ok()?;
        let mut principals = credentials.principals();
        credentials.add_principal().await?;
        // Every third principal stays, to show that the restore keeps those that were not revoked.
        let principal = principals.pop().filter(|_| !principals.len().is_multiple_of(3))?;
        let revocation = Command::Revoke(Arc::clone(&principal));
        let node = caller.any_node();
        caller.send_once_as(node, &revocation, &Credential::Initial).await;
        let usage = Command::Decrypt(self.acknowledged.any_value(&mut caller.random)?);
        let node = caller.any_node();
        caller.send_once_as(node, &usage, &Credential::Principal(principal)).await;
        Some(())
    }
}
