//! Tests of the KMIP protocol, and of the native features that it uses.

mod access;
mod bad_messages;
mod clients;
mod durability;
mod listener;
mod names;
mod objects;
mod sequences;

use chaos_tests::dev_cluster::DevCluster;
use chaos_tests::kmip::requests::{self, Operation};
use chaos_tests::kmip::{self, Connection, Identity};
use serde_json::{Value, json};
use ttlv::{Item, tag};

use crate::e2e::support::callers::{TestCaller, text};

/// A connection that panics if it breaks.
struct TestClient {
    connection: Connection,
    /// The response to the registration of the client's certificate.
    registered: Value,
}

impl TestClient {
    /// Registers a new certificate with the roles `officer` and `user`, and connects to `node`.
    async fn new(cluster: &DevCluster, node: usize) -> Self {
        Self::with(cluster, node, json!({"name": "db", "roles": ["officer", "user"]})).await
    }

    async fn with(cluster: &DevCluster, node: usize, registration: Value) -> Self {
        let registered =
            TestCaller::root(cluster).send("POST /v1/client-certificates", registration).await.ok();
        Self::connect(cluster, node, registered).await
    }

    async fn connect(cluster: &DevCluster, node: usize, registered: Value) -> Self {
        let [ca, certificate, key] =
            ["ca", "certificate", "private_key"].map(|it| text(&registered[it]));
        let identity = Identity::from_pem(ca, certificate, key).unwrap();
        let address = &cluster.nodes[node].kmip_address;
        Self { connection: identity.connect(address.as_ref().unwrap()).await.unwrap(), registered }
    }

    fn principal(&self) -> &str {
        text(&self.registered["principal"])
    }

    async fn ok(&mut self, operation: Operation) -> Item {
        let response = self.connection.call(operation.clone()).await.unwrap();
        response.unwrap_or_else(|failure| panic!("{failure:?} for {operation:?}"))
    }

    /// The Result Reason of an operation that must fail.
    async fn reason(&mut self, operation: Operation) -> u32 {
        match self.connection.call(operation.clone()).await.unwrap() {
            Ok(payload) => panic!("{operation:?} returned {payload:?}"),
            Err(failure) => failure.reason,
        }
    }

    /// The Unique Identifier that an operation returns.
    async fn id(&mut self, operation: Operation) -> String {
        kmip::text(&self.ok(operation).await, tag::UNIQUE_IDENTIFIER).unwrap().to_owned()
    }

    async fn create_active(&mut self, attributes: impl IntoIterator<Item = Item>) -> String {
        let id = self.id(requests::create(attributes)).await;
        self.id(requests::activate(Some(&id))).await
    }

    async fn material(&mut self, id: &str) -> Vec<u8> {
        kmip::bytes(&self.ok(requests::get(Some(id))).await, tag::KEY_MATERIAL).unwrap().to_vec()
    }
}
