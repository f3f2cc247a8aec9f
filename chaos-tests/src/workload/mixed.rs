//! Runs the chaos tool's workload, which has three kinds of client.
//!
//! - Paced clients use and change the keys of a shared pool.
//! - One client creates principals and revokes their access while the paced clients use it.
//! - Follow-up clients send a use to every node as soon as a revocation is acknowledged.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::command::{Command, Credential, Reply};
use super::credentials::Credentials;
use super::key_pool::{Assignment, KeyPool};
use super::pacing::{NodeAffinity, next_due};
use super::retry::{ATTEMPT_TIMEOUT, DEADLINE};
use super::{Caller, ERROR_BACKOFF, WorkloadOptions, WorkloadTarget, lock};
use crate::history::{Outcome, Recorder};

/// A node misses a follow-up only if this many earlier ones are still waiting for a response.
const FOLLOW_UP_CLIENTS_PER_NODE: usize = 4;
/// A principal keeps its access for about this many operations of the workload.
const OPERATIONS_PER_PRINCIPAL: u32 = 100;
const PRINCIPAL_LIFETIME_MIN: Duration = Duration::from_millis(300);

/// The state that the clients share.
#[derive(Debug)]
pub(super) struct MixedWorkload {
    pub pool: Mutex<KeyPool>,
    pub credentials: Credentials,
    pub follow_ups: TaskTracker,
    /// The follow-up clients of each node. A locked client is busy.
    follow_up_clients: Vec<[Arc<tokio::sync::Mutex<Caller>>; FOLLOW_UP_CLIENTS_PER_NODE]>,
    /// The average time between two operations of the whole workload.
    interval: Duration,
    stop: CancellationToken,
}

impl MixedWorkload {
    /// Starts the clients and returns their tasks, which end after `stop` is cancelled.
    pub(super) fn start(
        cluster: &impl WorkloadTarget,
        options: &WorkloadOptions,
        seed: u64,
        recorder: &Arc<Recorder>,
        stop: CancellationToken,
    ) -> (Arc<Self>, Vec<JoinHandle<()>>) {
        let caller = |number| Caller::for_retries(cluster, number, recorder, seed);
        let client = cluster.client_with(ATTEMPT_TIMEOUT).with_deadline(DEADLINE);
        let clients = options.clients;
        let mut last_number = clients;
        let mut follow_up_client = |_| {
            last_number += 1;
            Arc::new(tokio::sync::Mutex::new(caller(last_number)))
        };
        let workload = Arc::new(Self {
            pool: Mutex::new(KeyPool::new(options)),
            follow_ups: TaskTracker::new(),
            follow_up_clients: client
                .addresses()
                .iter()
                .map(|_| std::array::from_fn(&mut follow_up_client))
                .collect(),
            credentials: Credentials::new(client),
            interval: Duration::from_secs(1) / options.rate.max(1),
            stop,
        });
        let mut tasks: Vec<_> = (0..clients)
            .map(|number| tokio::spawn(Arc::clone(&workload).use_keys(caller(number), clients)))
            .collect();
        tasks.push(tokio::spawn(Arc::clone(&workload).revoke_access(caller(clients))));
        (workload, tasks)
    }

    async fn use_keys(self: Arc<Self>, mut caller: Caller, clients: u32) {
        let mut affinity =
            NodeAffinity::new(caller.number as usize, clients as usize, caller.node_count());
        let mut due = Instant::now() + self.interval * caller.number;
        while self.wait_until(due).await {
            let Some(assignment) = lock(&self.pool).assign(&mut caller.random) else {
                due = Instant::now() + ERROR_BACKOFF;
                continue;
            };
            let command = &assignment.command;
            let credential = self.credentials.choose(command, &mut caller.random).await;
            let reply = send(&caller, &mut affinity, command, &credential).await;
            let revoked_use = lock(&self.pool).complete(&assignment, reply, &mut caller.random);
            let follow_up =
                |it: Assignment| self.follow_up(&it, &self.credentials.for_read(&it.command));
            let sent = 1 + revoked_use.map_or(0, follow_up);
            due = next_due(due, self.interval * clients * sent, Instant::now());
        }
    }

    async fn revoke_access(self: Arc<Self>, mut caller: Caller) {
        let mut affinity = NodeAffinity::new(0, 1, caller.node_count());
        let lifetime = (self.interval * OPERATIONS_PER_PRINCIPAL).max(PRINCIPAL_LIFETIME_MIN);
        // During this pause, the paced clients keep using the principal that was just revoked.
        while self.wait_until(Instant::now() + lifetime / 10).await {
            if self.credentials.ensure_xks_key().await {
                lock(&self.pool).has_xks = true;
            }
            let Some(principal) = self.credentials.add_principal().await else { continue };
            self.wait_until(Instant::now() + lifetime).await;
            let command = Command::Revoke(Arc::clone(&principal));
            while !self.stop.is_cancelled() {
                let credential = self.credentials.for_write().await;
                let outcome = send(&caller, &mut affinity, &command, &credential).await.outcome;
                if let Outcome::Ok(_) = outcome
                    && let Some(revoked_use) = lock(&self.pool).assign_use(&mut caller.random)
                {
                    self.follow_up(&revoked_use, &Credential::Principal(Arc::clone(&principal)));
                }
                if !outcome.is_failure() {
                    break;
                }
                sleep(ERROR_BACKOFF).await;
            }
        }
    }

    /// Sends a use to every node, and returns the number of requests. They run in the background,
    /// because otherwise one paused node would soon block every client.
    fn follow_up(self: &Arc<Self>, assignment: &Assignment, credential: &Credential) -> u32 {
        let mut sent = 0;
        for (node, clients) in self.follow_up_clients.iter().enumerate() {
            let idle = clients.iter().find_map(|client| Arc::clone(client).try_lock_owned().ok());
            let Some(mut caller) = idle else { continue };
            let workload = Arc::clone(self);
            let assignment = assignment.clone();
            let credential = credential.clone();
            self.follow_ups.spawn(async move {
                let reply =
                    caller.send_with_retries(node, &assignment.command, &credential).await.reply;
                lock(&workload.pool).complete(&assignment, reply, &mut caller.random);
            });
            sent += 1;
        }
        sent
    }

    /// Returns `false`, without further delay, if the workload is stopped.
    async fn wait_until(&self, time: Instant) -> bool {
        if time > Instant::now() {
            self.stop.run_until_cancelled(sleep_until(time)).await;
        }
        !self.stop.is_cancelled()
    }
}

async fn send(
    caller: &Caller,
    affinity: &mut NodeAffinity,
    command: &Command,
    credential: &Credential,
) -> Reply {
    let node = affinity.next_node(Instant::now());
    let completion = caller.send_with_retries(node, command, credential).await;
    if completion.node != node {
        affinity.fail_over(completion.node, Instant::now());
    }
    completion.reply
}
