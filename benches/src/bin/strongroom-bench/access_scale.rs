//! Measures startup time, memory and list latency on a node with two identity providers, three
//! namespaces, and many principals and keys.
//!
//! Configure it with `SCALE_PRINCIPALS` and `SCALE_KEYS`. Of every ten principals, one is a token,
//! one a machine and eight are users with a session. The thresholds are the same as in the
//! million-key and list benchmarks. With 100,000 keys or more, a missed threshold fails the run.

use std::process::ExitCode;
use std::time::Duration;

use benches::access::{admin, issuer, post, run_concurrently, string_field};
use benches::cluster::env_or;
use benches::memory::process_resident_mib;
use benches::report::{Spread, report_thresholds};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::issuer::Signer;
use client::{Client, Request};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

const KEYS_FULL: usize = 100_000;
const NAMESPACES: [&str; 3] = ["payments", "search", "billing"];
const ISSUERS: [&str; 2] = ["corp", "partner"];
const PAGE: usize = 200;

#[tokio::main]
pub(crate) async fn main() -> ExitCode {
    let principals = env_or("SCALE_PRINCIPALS", 60);
    let keys = env_or("SCALE_KEYS", 90);
    assert!(keys >= principals, "each principal uses a key of its own");
    let mut cluster =
        DevCluster::start(&ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await;
    let client = admin(&cluster).await;
    let providers = [issuer(&client, ISSUERS[0]).await, issuer(&client, ISSUERS[1]).await];
    let signers = providers.each_ref().map(|(_, signer)| signer);

    let started_at = Instant::now();
    create_keys(&client, keys).await;
    println!("FIGURE {keys} keys are created in = {:.1?}", started_at.elapsed());
    let started_at = Instant::now();
    let credentials =
        run_concurrently(principals, async |number| principal(&client, number, signers).await)
            .await;
    println!(
        "FIGURE {principals} principals get their role and log in = {:.1?}",
        started_at.elapsed()
    );
    let (_, filling_mib) = process_resident_mib(cluster.nodes[0].process_id);

    cluster.kill(0);
    cluster.await_exit(0).await;
    let started_at = Instant::now();
    cluster.restart(0).await;
    let client = admin(&cluster).await;
    assert_eq!(encrypt(&client, &credentials[0][0], 0).await, 200);
    let start = started_at.elapsed();
    println!("FIGURE from the start after a kill to the first encryption = {start:.2?}");
    let (started_mib, _) = process_resident_mib(cluster.nodes[0].process_id);

    let started_at = Instant::now();
    run_concurrently(principals, async |number| {
        for credential in &credentials[number] {
            assert_eq!(encrypt(&client, credential, number).await, 200, "principal {number}");
        }
    })
    .await;
    println!("FIGURE every credential encrypts once, in = {:.1?}", started_at.elapsed());
    for credential in credentials.iter().step_by(NAMESPACES.len()).take(10).flatten() {
        assert_eq!(encrypt(&client, credential, 1).await, 403, "another namespace");
    }
    let slowest = slowest_list(&client, principals, keys).await;
    let (used_mib, peak_mib) = process_resident_mib(cluster.nodes[0].process_id);
    let peak_mib = peak_mib.max(filling_mib);
    println!(
        "FIGURE resident MiB after the start, after uses and lists = {started_mib}, {used_mib}"
    );
    println!("FIGURE resident MiB at most = {peak_mib}");
    let thresholds = [
        ("it starts in 30 s", start <= Duration::from_secs(30)),
        ("it takes at most 600 MiB", peak_mib <= 600),
        ("a list answers in 100 ms", slowest <= 100.0),
    ];
    report_thresholds(&thresholds, keys >= KEYS_FULL)
}

/// Returns an API path in the namespace of key or principal `number`. Namespaces are assigned
/// round-robin.
fn path(number: usize, rest: &str) -> String {
    format!("/v1/namespaces/{}/{rest}", NAMESPACES[number % NAMESPACES.len()])
}

async fn create_keys(client: &Client, count: usize) {
    for name in NAMESPACES {
        post(client, "/v1/namespaces", &json!({"name": name})).await;
    }
    run_concurrently(count, async |number| {
        let labels = json!({"team": format!("t{}", number % 1_000)});
        let key = json!({"name": key_name(number), "labels": labels});
        post(client, &path(number, "keys"), &key).await;
    })
    .await;
}

/// Returns the name of key `number`. The same names repeat in every namespace.
fn key_name(number: usize) -> String {
    format!("k{}", number / NAMESPACES.len())
}

/// Creates principal `number` with the `user` role in its namespace, and returns its credentials.
async fn principal(client: &Client, number: usize, signers: [&Signer; 2]) -> Vec<String> {
    let name = format!("p{number}");
    let make = async |rest: &str, body: Value| post(client, &path(number, rest), &body).await;
    let bind = async |subject: String| {
        make("bindings", json!({"subject": subject, "role": "user"})).await;
    };
    let login = async |login: Value| {
        string_field(&post(&client.without_token(), "/v1/auth/login", &login).await, "token")
    };
    match number % 10 {
        0 => vec![string_field(
            &make("tokens", json!({"name": name, "roles": ["user"]})).await,
            "token",
        )],
        1 => {
            bind(string_field(&make("machines", json!({"name": name})).await, "principal")).await;
            let secret =
                string_field(&make(&format!("machines/{name}/secrets"), json!({})).await, "secret");
            vec![login(json!({"method": "machine", "secret": secret})).await]
        }
        _ => {
            bind(format!("user:{}/{name}", ISSUERS[number % 2])).await;
            let groups = json!({"groups": ["staff", format!("team-{}", number % 100)]});
            let jwt = signers[number % 2].jwt_with(&name, &groups);
            vec![login(json!({"method": "jwt", "jwt": jwt})).await, jwt]
        }
    }
}

/// Encrypts with key number `key` and returns the HTTP status.
async fn encrypt(client: &Client, credential: &str, key: usize) -> u16 {
    let request = Request::usage(path(key, &format!("keys/{}/encrypt", key_name(key))));
    let request = request.json(&json!({"plaintext": "aGk="})).expect("the body serializes");
    let caller = client.with_token(credential).expect("the credential is well formed");
    caller.send(request).await.expect("the node responds").status.as_u16()
}

/// Returns the latency of the slowest list endpoint in milliseconds, as the median of five calls.
/// Also checks the length of each list.
async fn slowest_list(client: &Client, principals: usize, keys: usize) -> f64 {
    let started_at = Instant::now();
    let ordered = Request::get(path(0, "keys?order_by=created"));
    while let Err(error) = client.call::<Value>(ordered.clone()).await {
        assert!(started_at.elapsed() < Duration::from_mins(1), "no index: {error}");
        sleep(Duration::from_millis(20)).await;
    }
    println!("FIGURE the first ordered list of keys = {:.2?}", started_at.elapsed());

    let in_first = |all: usize, is_one: fn(usize) -> bool| {
        (0..all).step_by(NAMESPACES.len()).filter(|number| is_one(*number)).count()
    };
    let lists = [
        (path(0, "keys"), "keys", in_first(keys, |_| true)),
        (path(0, "keys?order_by=created"), "keys", in_first(keys, |_| true)),
        (path(0, "keys?order_by=last_used"), "keys", in_first(keys, |_| true)),
        (path(0, "keys?label=team:t3"), "keys", in_first(keys, |key| key % 1_000 == 3)),
        (path(0, "bindings"), "bindings", in_first(principals, |_| true)),
        (path(0, "bindings?subject=user:partner/p3"), "bindings", 1),
        (path(0, "bindings?role=admin"), "bindings", 0),
        (path(0, "tokens"), "tokens", in_first(principals, |number| number % 10 == 0)),
        (path(0, "machines"), "machines", in_first(principals, |number| number % 10 == 1)),
        (
            "/v1/tokens?kind=session".to_owned(),
            "tokens",
            (0..principals).filter(|number| number % 10 > 1).count(),
        ),
        ("/v1/namespaces".to_owned(), "namespaces", 1 + NAMESPACES.len()),
        ("/v1/issuers".to_owned(), "issuers", ISSUERS.len()),
    ];
    let mut slowest = 0.0_f64;
    for (path, field, count) in lists {
        let mut times = Vec::new();
        for _ in 0..5 {
            let started_at = Instant::now();
            let page = client.call::<Value>(Request::get(&path).query("page_size", PAGE)).await;
            times.push(1e3 * started_at.elapsed().as_secs_f64());
            page.unwrap_or_else(|error| panic!("{path}: {error}"));
        }
        assert_eq!(list_length(client, &path, field).await, count, "{path}");
        let ms = Spread::of(times);
        println!("FIGURE `{path}`, a page of {}: ms = {}", count.min(PAGE), ms.format(1));
        slowest = slowest.max(ms.median);
    }
    slowest
}

/// Counts the entries on all pages of a list, because a page can be short although more follow.
async fn list_length(client: &Client, path: &str, field: &str) -> usize {
    let first_page = Request::get(path).query("page_size", PAGE);
    let mut request = first_page.clone();
    let mut length = 0;
    loop {
        let page = client.call::<Value>(request).await.expect("the list can be read").value;
        length += page[field].as_array().expect("a page has an array").len();
        let Some(token) = page["next_page_token"].as_str() else { return length };
        request = first_page.clone().query("page_token", token);
    }
}
