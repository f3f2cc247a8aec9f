//! Tests that the audit log matches what clients observed, through leader failures and revocations.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm, PeerNetwork};
use chaos_tests::proxy::Link;
use chaos_tests::quirks::Quirks;
use http::Method;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use wire::AuditEntry;

use crate::e2e::support::audit::{await_copies, change, each_entry, encrypt};
use crate::e2e::support::{clients, figure, size, until};

#[derive(Default)]
struct Observations {
    token: String,
    /// The number of requests sent, which is also the next request id.
    attempted: u64,
    /// Maps the audit log index of each acknowledged request to its request id.
    acknowledged: BTreeMap<u64, u64>,
    /// The highest id of a failed request, and the number of failed requests.
    failed: (u64, usize),
    stop: bool,
}

/// Background clients that encrypt through all nodes, without retries.
struct EncryptLoad(Arc<Mutex<Observations>>, JoinSet<()>);

impl EncryptLoad {
    async fn start(cluster: &DevCluster) -> Self {
        Self::with_key(cluster, json!({"name": "k", "algorithm": "aes-256-gcm"})).await
    }

    async fn with_key(cluster: &DevCluster, key: Value) -> Self {
        change(&cluster.client(), Method::POST, "/v1/keys", key).await;
        let observations = Arc::new(Mutex::new(Observations {
            token: cluster.token.clone(),
            ..Observations::default()
        }));
        let mut tasks = JoinSet::new();
        for caller in 0..clients(12) as usize {
            let observations = Arc::clone(&observations);
            let client = cluster.client_with(Duration::from_secs(12)).pinned(caller % 3);
            tasks.spawn(async move {
                while !observations.lock().unwrap().stop {
                    let (id, token) = {
                        let mut observations = observations.lock().unwrap();
                        observations.attempted += 1;
                        (observations.attempted - 1, format!("Bearer {}", observations.token))
                    };
                    let client = client
                        .with_header("x-request-id", &id.to_string())
                        .unwrap()
                        .with_header("authorization", &token)
                        .unwrap();
                    if let Ok(response) = client.call::<Value>(encrypt()).await {
                        let leaf = response.head.leaf.expect("a result has a receipt");
                        assert_eq!(
                            observations.lock().unwrap().acknowledged.insert(leaf, id),
                            None
                        );
                        continue;
                    }
                    // Back off, because requests to a dead node fail instantly.
                    tokio::time::sleep(Duration::from_millis(5)).await;
                    let failed = &mut observations.lock().unwrap().failed;
                    *failed = (failed.0.max(id), failed.1 + 1);
                }
            });
        }
        Self(observations, tasks)
    }

    fn observations(&self) -> std::sync::MutexGuard<'_, Observations> {
        self.0.lock().unwrap()
    }

    async fn await_progress(&self) {
        let wanted = self.observations().acknowledged.len() + 30;
        until("encrypts succeed", Duration::from_mins(1), || {
            self.observations().acknowledged.len() >= wanted
        })
        .await;
    }

    /// Stops the clients and checks the audit log against their observations. Returns the
    /// observations and the number of records whose outcome is `unknown`.
    async fn check_audit_log(
        self,
        cluster: &DevCluster,
        mut inspect: impl FnMut(&AuditEntry),
    ) -> (Observations, usize) {
        self.observations().stop = true;
        self.1.join_all().await;
        let observations = std::mem::take(&mut *self.0.lock().unwrap());
        await_copies(cluster).await;
        let mut released = BTreeMap::new();
        let mut unknown = 0;
        each_entry(&cluster.client(), |entry| {
            if entry.action == "encrypt" && !entry.details.contains_key("count") {
                let id: u64 = entry.request_id.parse().unwrap();
                assert!(id < observations.attempted, "no client sent {entry:?}");
                assert!(
                    entry.effective != "released" || released.insert(id, entry.leaf).is_none(),
                    "twice: {entry:?}"
                );
                unknown += usize::from(entry.effective == "unknown");
                inspect(&entry);
            }
        })
        .await;
        for (leaf, id) in &observations.acknowledged {
            assert_eq!(released.get(id), Some(leaf), "the record of request {id}");
        }
        figure("acknowledged uses, each with its one leaf", observations.acknowledged.len());
        figure("leaves renounced", unknown);
        (observations, unknown)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_acknowledged_operation_has_one_record_through_leader_kills() {
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let callers = EncryptLoad::start(&cluster).await;
    for _ in 0..size("CHAOS_KILLS", 3) {
        callers.await_progress().await;
        let leader = cluster.leader().await;
        cluster.kill(leader);
        callers.await_progress().await;
        cluster.restart(leader).await;
    }
    callers.check_audit_log(&cluster, |_| {}).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_leaves_nothing_unknown_and_a_lone_leader_releases_nothing() {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let callers = EncryptLoad::start(&cluster).await;
    for transfer in 1..=size("CHAOS_TRANSFERS", 3) {
        callers.await_progress().await;
        cluster.make_leader(transfer % 3).await;
    }
    let (observations, unknown) = callers.check_audit_log(&cluster, |_| {}).await;
    assert_eq!((observations.failed.1, unknown), (0, 0));

    let leader = cluster.leader().await;
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    for node in others {
        cluster.pause(node);
    }
    let started = Instant::now();
    let alone = cluster.client_with(Duration::from_secs(12)).pinned(leader);
    // SIGSTOP takes a moment to pause the followers, so the first requests may still succeed.
    let rejection = loop {
        if let Err(rejection) = alone.call::<Value>(encrypt()).await {
            break rejection;
        }
        assert!(started.elapsed() < Duration::from_millis(300), "a result without a quorum");
    };
    figure("a leader without a quorum refuses after", format!("{:.1?}", started.elapsed()));
    assert!(started.elapsed() < Duration::from_secs(3));
    assert_eq!(rejection.code(), Some(wire::Code::NoLeader));
    for node in others {
        cluster.resume(node);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_successful_operation_is_logged_after_a_revocation() {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let callers = EncryptLoad::start(&cluster).await;
    let mut disabled_ranges = BTreeMap::new();
    let mut revoked = BTreeMap::new();
    let mut late = BTreeSet::new();
    let all = cluster.client();
    for round in 0..size("CHAOS_ROUNDS", 30) {
        let (token, _) =
            change(&all, Method::POST, "/v1/tokens", json!({"name": "t", "roles": ["user"]})).await;
        callers.observations().token = token["token"].as_str().unwrap().into();
        callers.await_progress().await;
        let mut client = all.clone();
        let mut paused = None;
        if round % 100 < 3 {
            let leader = *paused.insert(cluster.leader().await);
            cluster.pause(leader);
            client =
                all.starting_at(cluster.leader_among(&[(leader + 1) % 3, (leader + 2) % 3]).await);
        }
        let id = token["id"].as_str().unwrap();
        let path = ["/v1/keys/k", "/v1/keys/k/versions/1"].get(round % 3);
        let (_, leaf) = match path {
            Some(path) => {
                change(&client, Method::POST, &format!("{path}/disable"), Value::Null).await
            }
            None => change(&client, Method::DELETE, &format!("/v1/tokens/{id}"), Value::Null).await,
        };
        let after = callers.observations().attempted;
        if let Some(leader) = paused {
            cluster.resume(leader);
        }
        until("encrypts are rejected", Duration::from_mins(1), || {
            callers.observations().failed.0 >= after
        })
        .await;
        late.extend(
            callers
                .observations()
                .acknowledged
                .values()
                .rev()
                .take(1_000)
                .copied()
                .filter(|id| *id >= after),
        );
        match path {
            Some(path) => disabled_ranges.insert(
                leaf,
                change(&client, Method::POST, &format!("{path}/enable"), Value::Null).await.1,
            ),
            None => revoked.insert(format!("token:{id}"), leaf),
        };
    }
    assert_eq!(late, BTreeSet::new(), "requests succeeded after the revocation");
    let mut superseded = 0;
    let inspect = |entry: &AuditEntry| {
        let is_behind = disabled_ranges
            .range(..entry.leaf)
            .next_back()
            .is_some_and(|(_, enabled_at)| entry.leaf < *enabled_at)
            || revoked.get(&entry.principal).is_some_and(|leaf| *leaf < entry.leaf);
        assert!(!is_behind || entry.outcome != "released", "{entry:?}");
        superseded += usize::from(entry.outcome == "superseded");
    };
    callers.check_audit_log(&cluster, inspect).await;
    figure("uses that a revocation overtook", superseded);
    assert!(superseded > 0, "no operation raced a revocation, so the test proved nothing");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_attempt_that_outlives_its_link_is_not_released_twice() {
    let mut cluster = DevCluster::start(&ClusterOptions {
        hsm: Hsm::SoftHsm,
        network: PeerNetwork::Proxied,
        ..ClusterOptions::three_nodes()
    })
    .await;
    let slot = Quirks::install(&cluster.nodes[2].config);
    cluster.kill(2);
    cluster.restart(2).await;
    cluster.make_leader(2).await;
    // HSM-protected keys are never cached, so every encrypt waits for the slowed HSM.
    let callers = EncryptLoad::with_key(
        &cluster,
        json!({"name": "k", "algorithm": "aes-256-gcm", "protection": "hsm"}),
    )
    .await;
    slot.set("slow=15");
    let proxy = cluster.proxy.as_ref().unwrap();
    for cut in 0..size("CHAOS_CUTS", 4) {
        callers.await_progress().await;
        let served = callers.observations().acknowledged.len();
        proxy.set(cut % 2, 2, Link::CUT);
        until("others are served", Duration::from_mins(1), || {
            callers.observations().acknowledged.len() > served + 1
        })
        .await;
        proxy.heal();
    }
    callers.await_progress().await;
    let mut repeated = 0;
    callers.check_audit_log(&cluster, |entry| repeated += usize::from(entry.again.is_some())).await;
    figure("uses whose first attempt was released behind a cut link", repeated);
    assert!(repeated > 0, "no attempt outlived its connection, so the test proved nothing");
}
