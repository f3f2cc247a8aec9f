//! Helpers that populate a cluster with principals and permissions.

use std::time::Duration;

use chaos_tests::dev_cluster::DevCluster;
use chaos_tests::issuer::{Provider, Signer};
use client::{Client, Request};
use futures_util::{StreamExt, stream};
use serde_json::Value;

/// The number of concurrent requests while populating a cluster.
const WRITERS: usize = 64;

/// Returns an admin client pinned to the leader. It does not retry, so that failures are visible.
pub async fn admin(cluster: &DevCluster) -> Client {
    let timeout = Duration::from_mins(1);
    cluster.client_with(timeout).with_deadline(timeout).pinned(cluster.leader().await)
}

/// Starts a test identity provider and registers it as a JWT issuer. Returns the provider and its
/// signing key.
pub async fn issuer(admin: &Client, name: &str) -> (Provider, Signer) {
    let provider = Provider::start().await;
    let key = Signer::es256(&provider.url);
    provider.publish(&[&key]);
    admin.put_issuer(name, &provider.issuer()).await.expect("the issuer is registered");
    (provider, key)
}

/// Sends a POST request without an idempotency key. The server limits the idempotency keys per
/// principal, and populating a large cluster would exceed that limit.
pub async fn post(client: &Client, path: &str, body: &Value) -> Value {
    let response = client.call(Request::usage(path).json(body).expect("the body serializes")).await;
    response.unwrap_or_else(|error| panic!("{path}: {error}")).value
}

/// Runs `task` concurrently for each number below `count`, and returns the results in order.
pub async fn run_concurrently<T>(count: usize, task: impl AsyncFn(usize) -> T) -> Vec<T> {
    stream::iter(0..count).map(|number| task(number)).buffered(WRITERS).collect().await
}

/// Returns a string field of a JSON response.
pub fn string_field(response: &Value, field: &str) -> String {
    response[field]
        .as_str()
        .unwrap_or_else(|| panic!("the response has no field {field}"))
        .to_owned()
}
