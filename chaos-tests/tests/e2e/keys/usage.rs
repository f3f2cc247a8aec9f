//! Tests that key usage counters, usage limits and scheduled rotations stay exact across leader
//! changes.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use client::Client;
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use serde_json::{Value, json};
use wire::Code;

use crate::e2e::support::audit::{await_copies, each_entry, encrypt, eventually, run_cli};
use crate::e2e::support::keys::{HELLO, create, get, now_ms, patch, post};
use crate::e2e::support::{clients, figure, size};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn usage_counts_and_rotations_stay_exact_through_leader_kills() {
    const PERIOD_MS: u64 = 1_000;
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let client = cluster.client();
    let stop = AtomicBool::new(false);
    create(&client, json!({"name": "k", "rotation": {"period": "1s"}})).await;
    let callers = join_all((0..clients(8)).map(async |_| {
        while !stop.load(Ordering::Relaxed) {
            drop(client.call::<Value>(encrypt()).await);
        }
    }));
    let kills = size("CHAOS_KILLS", 2);
    let latest = async || client.key("k").await.map_or(0, |key| key.primary_version);
    let killer = async {
        for _ in 0..kills {
            let leader = cluster.leader().await;
            cluster.kill(leader);
            cluster.restart(leader).await;
            let before = latest().await;
            eventually("the next leader rotates", async || latest().await > before).await;
        }
        stop.store(true, Ordering::Relaxed);
    };
    tokio::join!(callers, killer);
    let key = patch(&client, "k", json!({"rotation": null})).await.unwrap();
    await_copies(&cluster).await;
    let mut released = 0;
    let mut unknown = 0;
    let mut created = Vec::new();
    each_entry(&client, |entry| match (&*entry.action, &*entry.outcome) {
        ("encrypt", "released") => {
            released += 1;
            unknown += usize::from(entry.effective == "unknown");
        }
        ("create_key" | "rotate_key", "done") if entry.keys[0].name.as_deref() == Some("k") => {
            created.push(entry.at.0);
        }
        _ => {}
    })
    .await;
    assert_eq!(
        (&key["usage"]["uses"], &key["usage"]["bytes"]),
        (&json!(released), &json!(2 * released))
    );
    let versions = get(&client, "k/versions?page_size=1000").await.unwrap();
    let version_counts = versions["versions"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["usage"]["uses"].as_u64().unwrap());
    assert_eq!(version_counts.sum::<u64>(), released);
    assert_eq!(key["primary_version"], created.len());
    assert!(
        created.windows(2).all(|two| two[0] + PERIOD_MS <= two[1]),
        "twice in a period: {created:?}"
    );
    figure("leaders killed, rotations", format!("{kills}, {}", created.len() - 1));
    figure(
        "uses counted, as many as released leaves; of those renounced",
        format!("{released}; {unknown}"),
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_usage_limit_is_exact() {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let client = cluster.client();
    let limit = size("CHAOS_USES", 500);
    let served = AtomicUsize::new(0);
    create(&client, json!({"name": "k", "limits": {"uses": limit}})).await;
    let callers = (0..clients(16) as usize).map(async |number| {
        let client = client.starting_at(number % 3);
        loop {
            match client.call::<Value>(encrypt()).await {
                Ok(_) => served.fetch_add(1, Ordering::Relaxed),
                Err(error) => return error.code(),
            };
        }
    });
    assert!(join_all(callers).await.iter().all(|code| *code == Some(Code::LimitReached)));
    assert_eq!(
        (served.into_inner(), &get(&client, "k").await.unwrap()["usage"]["uses"]),
        (limit, &json!(limit))
    );
    figure("uses served under a limit of as many", limit);

    patch(&client, "k", json!({"limits": {"uses": limit + 2}, "destruction_unused_for": "1d"}))
        .await
        .unwrap();
    let batch = |items| json!({"batch": vec![json!({"plaintext": HELLO}); items]});
    assert_eq!(
        post(&client, "k/encrypt", batch(3)).await,
        Err(Code::LimitReached),
        "a batch over the limit must fail entirely"
    );
    assert_eq!(post(&client, "k/encrypt?dry_run=true", batch(3)).await, Err(Code::LimitReached));
    let invalid_recipient = json!({"bits": 256, "recipient": wire::Bytes64(vec![0; 32])});
    assert_eq!(post(&client, "k/data-key", invalid_recipient).await, Err(Code::InvalidArgument));
    let chosen = json!({"plaintext": HELLO, "version": 1});
    assert_eq!(post(&client, "k/encrypt", chosen).await, Err(Code::UnsupportedForKey));
    let left = &get(&client, "k").await.unwrap()["limits_left"];
    assert_eq!(*left, json!({"uses": 2}), "rejected requests must not count");
    let created = post(&client, "k/encrypt", batch(2)).await.unwrap();
    post(&client, "k/decrypt", json!({"ciphertext": created["results"][1]["ciphertext"]}))
        .await
        .unwrap();
    let destroy = async |force| {
        post(&client, "k/versions/1/schedule-destruction", json!({"force": force})).await
    };
    assert_eq!(destroy(false).await, Err(Code::WrongState), "it was just used");
    assert!(destroy(true).await.unwrap()["last_used_at"].is_string());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_works_only_within_its_validity_period() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let client = cluster.client();
    let now = now_ms();
    let [from, to, end] = [1_000, 4_000, 4_500].map(|ahead| wire::Time(now + ahead));
    create(
        &client,
        json!({"name": "k", "activate_at": from, "deactivate_at": to, "expires_at": end}),
    )
    .await;
    while now_ms() < end.0 {
        drop(client.call::<Value>(encrypt()).await);
        // Requests must be frequent only near the two ends of the period.
        if now_ms().abs_diff(from.0).min(now_ms().abs_diff(to.0)) > 200 {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
    let state = async || get(&client, "k").await.unwrap()["state"].clone();
    eventually("it expires", async || state().await == "destruction_scheduled").await;
    let mut released = Vec::new();
    each_entry(&client, |entry| {
        released.extend((entry.outcome == "released").then_some(entry.at.0));
    })
    .await;
    assert!(
        !released.is_empty() && released.iter().all(|at| (from.0..to.0).contains(at)),
        "{released:?}"
    );
}

async fn names(client: &Client, query: &str) -> Vec<String> {
    let mut names = Vec::new();
    let mut token = String::new();
    loop {
        let page = get(client, &format!("/v1/keys?page_size=2&{query}{token}")).await.unwrap();
        names.extend(
            page["keys"]
                .as_array()
                .unwrap()
                .iter()
                .map(|key| key["name"].as_str().unwrap().to_owned()),
        );
        let Some(next) = page["next_page_token"].as_str() else { return names };
        token = format!("&page_token={next}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lists_are_filtered_and_ordered_among_many_keys() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let client = cluster.client();
    let count = size("CHAOS_KEYS", 2_100);
    // Send no idempotency keys, because their number per principal is limited.
    let fill = |number| {
        client::Request::usage("/v1/keys").json(&json!({"name": format!("k{number}")})).unwrap()
    };
    let filled = stream::iter(0..count)
        .map(|number| client.call::<Value>(fill(number)))
        .buffer_unordered(128);
    // Without one, the client's retry of a slow attempt finds the key that this attempt created.
    let assert_exists = async |created: Result<_, client::Error>| {
        if let Err(error) = created {
            assert_eq!(error.code(), Some(Code::AlreadyExists), "{error}");
        }
    };
    filled.for_each(assert_exists).await;
    for (name, period) in [("z3", "2d"), ("z1", "3d"), ("z2", "1d")] {
        let new = json!({"name": name, "algorithm": "aes-192-gcm", "labels": {"team": "z"}, "rotation": {"period": period}});
        let created_at: wire::Time =
            serde_json::from_value(create(&client, new).await["created_at"].clone()).unwrap();
        eventually("the next millisecond", async || now_ms() > created_at.0).await;
    }
    let started = Instant::now();
    eventually("the index", async || {
        client.call::<Value>(client::Request::get("/v1/keys?order_by=created")).await.is_ok()
    })
    .await;
    figure(
        &format!("the first ordered list of {count} keys"),
        format!("{:.2?}", started.elapsed()),
    );
    // The server built an index to answer the first sorted listing of keys. Use one key and suspend
    // another, to check that this index stays up to date.
    post(&client, "z2/encrypt", json!({"plaintext": HELLO})).await.unwrap();
    let owner = post(&client, "z3/suspend", json!({})).await.unwrap()["owner"].clone();
    let mut slowest = Duration::ZERO;
    for (query, expected) in [
        ("label=team:z", &["z1", "z2", "z3"][..]),
        ("algorithm=aes-192-gcm&order_by=created", &["z3", "z1", "z2"]),
        ("label=team:z&order_by=next_rotation", &["z2", "z3", "z1"]),
        ("label=team:z&order_by=last_used", &["z2", "z1", "z3"]),
        (&format!("state=suspended&owner={}", owner.as_str().unwrap()), &["z3"]),
        ("owner=cluster", &[]),
    ] {
        assert_eq!(names(&client, query).await, expected, "{query}");
    }
    for (options, listed) in [
        ("--order-by name", 200),
        ("--order-by created", 200),
        ("--order-by last_used", 200),
        ("--order-by next_rotation", 200),
        ("--label team=z", 3),
        ("--state suspended", 1),
    ] {
        let started = Instant::now();
        let printed = run_cli(&cluster, &format!("key list --limit 200 {options}"), 0);
        slowest = slowest.max(started.elapsed());
        assert_eq!(printed.lines().count(), 1 + listed, "{options}");
    }
    let over_two_pages = run_cli(&cluster, "key list --limit 1001 -o name", 0);
    assert_eq!(over_two_pages.lines().count(), 1_001);
    figure("the slowest of six `key list --limit 200` after that", format!("{slowest:.1?}"));
    assert!(slowest <= Duration::from_millis(size("CHAOS_LIST_MS", 10_000) as u64));
}
