//! KMIP clients that register, get and destroy objects beside the main workload.
//!
//! Each client uses only its own objects, one operation at a time, so it knows what each Get must
//! return. KMIP has no idempotency keys or audit receipts, so these operations are not in the history.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use ttlv::tag;

use super::retry::ATTEMPT_TIMEOUT;
use crate::checks::kmip::{Destruction, TrackedObject};
use crate::kmip::requests::{self, Operation};
use crate::kmip::{self, Connection, Identity, Response, reason};
use crate::random::Random;

const CLIENTS: usize = 3;
/// The pause between two operations of one client.
const INTERVAL: Duration = Duration::from_millis(200);
/// How often a final read tries each node before the client gives up on the cluster.
const FINAL_ROUNDS: usize = 3;

/// The running KMIP clients.
#[derive(Debug)]
pub struct KmipLoad {
    stop: CancellationToken,
    clients: Vec<JoinHandle<KmipClient>>,
}

#[derive(Debug)]
struct KmipClient {
    identity: Identity,
    addresses: Vec<String>,
    /// The index of the current address. It advances after each failure.
    node: usize,
    connection: Option<Connection>,
    objects: Vec<TrackedObject>,
}

impl KmipLoad {
    pub fn start(identity: &Identity, addresses: &[String], seed: u64) -> Self {
        let stop = CancellationToken::new();
        let start_client = |node| {
            let identity = identity.clone();
            let addresses = addresses.to_vec();
            let mut client =
                KmipClient { identity, addresses, node, connection: None, objects: Vec::new() };
            let stop = stop.clone();
            let mut random = Random::new(seed.wrapping_add(node as u64));
            tokio::spawn(async move {
                while stop.run_until_cancelled(sleep(INTERVAL)).await.is_some() {
                    client.step(&mut random).await;
                }
                client
            })
        };
        Self { clients: (0..CLIENTS).map(start_client).collect(), stop }
    }

    /// Stops the clients, and reads every object back.
    pub async fn finish(self) -> Vec<TrackedObject> {
        self.stop.cancel();
        let finish = async |task: JoinHandle<KmipClient>| {
            let mut client = task.await.expect("a client does not panic");
            client.read_back().await;
            client.objects
        };
        join_all(self.clients.into_iter().map(finish)).await.concat()
    }
}

impl KmipClient {
    async fn step(&mut self, random: &mut Random) {
        let roll = random.within(0..100);
        if roll < 40 || self.objects.is_empty() {
            return self.register(random.bytes(32)).await;
        }
        // The newest objects are the ones that a failover would lose.
        let index = self.objects.len() - 1 - random.index(self.objects.len().min(8));
        if roll < 50 && self.objects[index].destruction == Destruction::NotRequested {
            self.destroy(index).await;
        } else {
            self.get(index).await;
        }
    }

    async fn register(&mut self, material: Vec<u8>) {
        let responses = self
            .send(vec![requests::register_aes_256(&material, []), requests::activate(None)])
            .await;
        if let Some(Ok(payload)) = responses.first() {
            let id = kmip::text(payload, tag::UNIQUE_IDENTIFIER).unwrap_or_default();
            self.objects.push(TrackedObject::new(id.to_owned(), material));
        }
    }

    async fn destroy(&mut self, index: usize) {
        let id = Some(&*self.objects[index].id);
        let responses = self.send(vec![requests::revoke(id), requests::destroy(id)]).await;
        self.objects[index].destruction = if matches!(responses[..], [_, Ok(_)]) {
            Destruction::Acknowledged
        } else {
            Destruction::Unknown
        };
    }

    /// Returns whether the response was definite.
    async fn get(&mut self, index: usize) -> bool {
        let response = self.send(vec![requests::get(Some(&self.objects[index].id))]).await.pop();
        let object = &mut self.objects[index];
        match response {
            None => return false,
            Some(Ok(payload)) => {
                object.observe(Some(kmip::bytes(&payload, tag::KEY_MATERIAL).unwrap_or_default()));
            }
            Some(Err(failure)) if failure.reason == reason::GENERAL_FAILURE => return false,
            Some(Err(failure)) if failure.reason == reason::NOT_FOUND => object.observe(None),
            Some(Err(failure)) => object.reject(&format!("was withheld: {}", failure.message)),
        }
        true
    }

    async fn read_back(&mut self) {
        for index in 0..self.objects.len() {
            let mut attempts = 0..FINAL_ROUNDS * self.addresses.len();
            while !self.get(index).await {
                if attempts.next().is_none() {
                    return;
                }
            }
            self.objects[index].was_read_back = true;
        }
    }

    /// Makes one attempt. Returns no responses if the connection fails.
    async fn send(&mut self, operations: Vec<Operation>) -> Vec<Response> {
        let open = self.connection.take();
        let address = &self.addresses[self.node % self.addresses.len()];
        let attempt = async {
            let mut connection = match open {
                Some(connection) => connection,
                None => self.identity.connect(address).await?,
            };
            connection.batch(operations).await.map(|responses| (Some(connection), responses))
        };
        let attempted = timeout(ATTEMPT_TIMEOUT, attempt).await;
        let (connection, responses) = attempted.ok().and_then(Result::ok).unwrap_or_default();
        let has_failed = responses
            .iter()
            .any(|it| it.as_ref().is_err_and(|it| it.reason == reason::GENERAL_FAILURE));
        self.connection = connection.filter(|_| !has_failed);
        self.node += usize::from(self.connection.is_none());
        responses
    }
}
