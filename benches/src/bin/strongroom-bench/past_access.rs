//! Times `who-can` for a past period, and the evidence report, after many access changes.
//! Also checks that the history of those changes does not slow down encryption.
//!
//! `HISTORY_PRINCIPALS` sets the number of tokens, and there are ten changes for each. Every change
//! affects the key in question. With 10,000 tokens, a missed threshold fails the run.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use benches::cluster::{env_or, target};
use benches::load::{self, Pacing, Workload};
use benches::report::{Spread, report_thresholds, server_cpu_us};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use client::{Client, Request};
use futures_util::{StreamExt, stream};
use hyper::Method;
use serde_json::{Value, json};

const FULL_SIZE: usize = 10_000;
const CONNECTIONS: usize = 64;
/// Each round creates and deletes one role binding for a tenth of the tokens.
const ROUNDS: usize = 44;
const USES_PER_TOKEN: usize = 20;
const POLICIES: usize = 50;
const ENCRYPT: &str = "/v1/keys/cards/encrypt";

#[tokio::main]
pub(crate) async fn main() -> ExitCode {
    let count = env_or("HISTORY_PRINCIPALS", 50);
    let (cluster, tokens) = start_with_tokens(count).await;
    let client = &cluster.client_with(Duration::from_mins(2));
    for (round, part) in tokens.chunks(count / 10).cycle().take(ROUNDS).enumerate() {
        eprintln!("round {round} of {ROUNDS}");
        let bind = |token| {
            create_and_delete(
                client,
                "/v1/cluster/bindings",
                json!({"subject": principal(token), "role": "user"}),
            )
        };
        stream::iter(part).for_each_concurrent(CONNECTIONS, bind).await;
    }
    for (number, token) in tokens.iter().take(count / 10).enumerate() {
        if number % 2 == 0 {
            let grant = json!({"grantee": principal(token), "operations": ["encrypt"]});
            create_and_delete(client, "/v1/keys/cards/grants", grant).await;
        }
        put_policy(client, number, token).await;
    }

    let question =
        wire::WhoCould { action: "encrypt".into(), key: "cards".into(), ..Default::default() };
    let mut times = Vec::new();
    for round in 0..9 {
        let start = Instant::now();
        let answer = client.who_could(&question).await.expect("an answer");
        times.push(start.elapsed().as_secs_f64());
        let used = answer.periods.iter().filter(|period| period.used == Some(true)).count();
        assert_eq!(used, count, "{:?}", answer.warnings);
        eprintln!("{} periods in {:.2} s", answer.periods.len(), times[round]);
    }
    let times = Spread::of(times);
    println!("FIGURE who could use one key: s = {}", times.format(2));
    let start = Instant::now();
    client.report(&wire::ReportPeriod::default(), drop).await.expect("a report");
    println!("FIGURE evidence report: s = {:.1}", start.elapsed().as_secs_f64());
    let encryption = compare_encryption(&cluster, count).await;
    println!("FIGURE CPU per encryption, with over without history = {}", encryption.format(2));
    let thresholds = [
        ("one key: at most 2 s", times.median <= 2.0),
        ("encryption is no slower, within 3%", encryption.median <= 1.03),
    ];
    report_thresholds(&thresholds, count == FULL_SIZE)
}

/// Starts a node with one key, and with tokens that have all used it.
async fn start_with_tokens(count: usize) -> (DevCluster, Vec<Value>) {
    // A node answers from its own state. More nodes would only slow down the changes, which are
    // committed one at a time.
    let cluster =
        DevCluster::start(&ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await;
    let client = &cluster.client_with(Duration::from_mins(2));
    send(client, Method::POST, "/v1/keys", json!({"name": "cards"})).await;
    let new_token = |number| {
        let token = json!({"name": format!("app-{number}"), "roles": ["user"]});
        send(client, Method::POST, "/v1/tokens", token)
    };
    let tokens: Vec<_> =
        stream::iter(0..count).map(new_token).buffered(CONNECTIONS).collect().await;
    let encrypt = |number: usize| {
        let token = text(&tokens[number % count]["token"]);
        load::Request::json(token, ENCRYPT, &json!({"plaintext": "AAAA"}))
    };
    target(&cluster).send_all(count * USES_PER_TOKEN, encrypt).await;
    (cluster, tokens)
}

async fn put_policy(client: &Client, number: usize, token: &Value) {
    let named = format!(r#"principal == Token::"{}""#, text(&token["id"]));
    let policy = match number % 250 {
        0 => format!(
            r#"forbid(principal, action == Action::"encrypt", resource) when {{ {named} }};"#
        ),
        1..50 => format!(r#"forbid({named}, action == Action::"encrypt", resource);"#),
        _ => format!(r#"permit({named}, action == Action::"encrypt", resource);"#),
    };
    let path = format!("/v1/policies/p{}", number % POLICIES);
    send(client, Method::PUT, &path, json!({"text": policy})).await;
}

/// Compares the CPU time of an encryption with that of a node that has the same tokens and the same
/// final policies, but none of the changes in between.
async fn compare_encryption(with_history: &DevCluster, count: usize) -> Spread {
    let (without_history, tokens) = start_with_tokens(count).await;
    for (number, token) in tokens[..count / 10].iter().enumerate().rev().take(POLICIES) {
        put_policy(&without_history.client(), number, token).await;
    }
    let targets = [with_history, &without_history].map(target);
    let duration = Duration::from_secs_f64(env_or("BENCH_SECONDS", 0.2));
    let mut measured = [Vec::new(), Vec::new()];
    for round in 0..env_or("BENCH_ROUNDS", 1) {
        for side in [round % 2, 1 - round % 2] {
            let load = Workload::same(&targets[side], ENCRYPT, &json!({"plaintext": "AAAA"}));
            let result = targets[side].drive(&load, Pacing::Closed, CONNECTIONS, duration).await;
            measured[side].push(result);
        }
    }
    Spread::from_ratios(&measured[0], &measured[1], server_cpu_us)
}

async fn create_and_delete(client: &Client, path: &str, body: Value) {
    let created = send(client, Method::POST, path, body).await;
    send(client, Method::DELETE, &format!("{path}/{}", text(&created["id"])), Value::Null).await;
}

async fn send(client: &Client, method: Method, path: &str, body: Value) -> Value {
    let mut request = Request::new(method, path, client::Repeat::Never);
    if !body.is_null() {
        request = request.json(&body).expect("the body is JSON");
    }
    let response = client.send(request).await.expect("a node responds");
    assert!(response.status.is_success(), "{path}: {:?}", response.body);
    serde_json::from_slice(&response.body).unwrap_or_default()
}

fn principal(token: &Value) -> String {
    format!("token:{}", text(&token["id"]))
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}
