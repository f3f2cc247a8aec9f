//! Fills a cluster with principals and their rights.

use std::time::Duration;

use chaos_tests::dev_cluster::DevCluster;
use chaos_tests::issuer::{Provider, Signer};
use client::{Client, Request};
use futures_util::{StreamExt, stream};
use serde_json::Value;

/// Requests in flight while a cluster is filled.
const WRITERS: usize = 64;

/// A client of the leader with the bootstrap token. It repeats nothing: a failure is to be seen.
pub async fn admin(cluster: &DevCluster) -> Client {
    let patience = Duration::from_mins(1);
    cluster.client_with(patience).with_deadline(patience).pinned(cluster.leader().await)
}

/// A new issuer whose keys are fetched, and its key.
pub async fn issuer(admin: &Client, name: &str) -> (Provider, Signer) {
    let provider = Provider::start().await;
    let key = Signer::es256(&provider.url);
    provider.publish(&[&key]);
    admin.put_issuer(name, &provider.issuer()).await.expect("it is put");
    (provider, key)
}

/// Without an idempotency key, of which a principal has only so many.
pub async fn post(client: &Client, path: &str, body: &Value) -> Value {
    let answer = client.call(Request::usage(path).json(body).expect("it is JSON")).await;
    answer.unwrap_or_else(|error| panic!("{path}: {error}")).value
}

/// The results of `one` for all numbers below `count`, in their order.
pub async fn many<T>(count: usize, one: impl AsyncFn(usize) -> T) -> Vec<T> {
    stream::iter(0..count).map(|number| one(number)).buffered(WRITERS).collect().await
}

/// A field of an answer.
pub fn text(answer: &Value, field: &str) -> String {
    answer[field].as_str().unwrap_or_else(|| panic!("the answer has no {field}")).to_owned()
}
