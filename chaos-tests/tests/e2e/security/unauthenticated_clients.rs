//! Tests that unauthenticated clients cannot exhaust a node's sockets, request capacity or memory.

use std::fs;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::joining_node::output_text;
use chaos_tests::random::Random;
use chaos_tests::workload::Load;
use client::Client;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};
use wire::{Bytes64, CreateKey, Encrypt};

use crate::e2e::operations::join::{admit, await_healthy};
use crate::e2e::support::flood::{Flood, FloodMode};
use crate::e2e::support::{check_history, clients, count_lost, figure, metrics, size, until};

const WAIT_TIMEOUT: Duration = Duration::from_mins(1);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_connections_stop_nothing() {
    let seed = Random::seed();
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    for node in 0..3 {
        cluster.nodes[node].open_files = Some((256, 256));
        cluster.terminate(node);
        cluster.restart(node).await;
    }
    // The node is limited to 256 file descriptors, from which it allows 80 API, 10 peer and 6 admin
    // connections. The test opens more than 256 connections to the API alone.
    let mut floods = Vec::new();
    for node in &cluster.nodes {
        let all = [
            (320, &node.address),
            (size("CHAOS_IDLE", 50), &node.peer_address),
            (20, &node.admin_address),
        ];
        let mut flood =
            Flood::start(&cluster.ca, &all.map(|(count, at)| (count, &**at, FloodMode::Idle)));
        flood.await_connected().await;
        floods.push(flood);
    }
    let mut load = Load::changes(&cluster, clients(4), seed);
    let rounds = size("CHAOS_ROUNDS", 1);
    for _ in 0..rounds {
        let due = load.acknowledged.size().1 + 20;
        until("keys are made and used", WAIT_TIMEOUT, || load.acknowledged.size().1 >= due).await;
        cluster.client().snapshot().await.expect("a snapshot is made");
        let leader = cluster.leader().await;
        cluster.kill(leader);
        cluster.restart(leader).await;
    }
    load.stop().await;
    let new_node = cluster.start_joining_node("n4").await;
    let id = admit(&cluster, &new_node).await;
    new_node.add_to_cluster(&mut cluster, id);
    await_healthy(&cluster).await;
    let page = metrics(&cluster, 0).await.expect("the metrics are served");
    assert!(page.contains("strongroom_warnings{setting=\"nofile\"} 1"), "{page}");
    assert!(output_text(&cluster.run_cli(&["status"]).await).contains("may open 256 files"));
    assert_eq!(count_lost(&cluster, &load, 50).await, 0);
    floods.into_iter().for_each(Flood::end);
    figure("snapshots and restarts beside idle connections, before a join", rounds);
    check_history("idle-connections", seed, &load.recorder.history());
}

/// Needs root, because the server disables core dumps, which makes `/proc/PID/fd` readable only by
/// root.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accepted_sockets_leave_the_low_descriptors_free() {
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    cluster.nodes[0].open_files = Some((100, 4096));
    cluster.terminate(0);
    cluster.restart(0).await;
    let node = &cluster.nodes[0];
    let mut open = Vec::new();
    for address in [&node.address, &node.peer_address, &node.admin_address].repeat(10) {
        open.push(TcpStream::connect(address).await.unwrap());
    }
    let high = || {
        let all = fs::read_dir(format!("/proc/{}/fd", node.process_id)).unwrap().flatten();
        all.filter(|it| it.file_name().to_string_lossy().parse::<u32>().unwrap() >= 1024).count()
    };
    until("accepted sockets lie above those for `select`", WAIT_TIMEOUT, || high() >= open.len())
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_handles_file_descriptor_limits() {
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    cluster.nodes[0].open_files = Some((100, 100));
    cluster.terminate(0);
    cluster.respawn(0).await;
    assert!(cluster.await_self_exit(0, WAIT_TIMEOUT).await.contains("100 files, fewer than 256"));

    cluster.nodes[0].open_files = Some((100, 4096));
    cluster.restart(0).await;
    let node = &cluster.nodes[0];
    let client = cluster.client_with(WAIT_TIMEOUT).with_deadline(WAIT_TIMEOUT);
    client.create_key(&CreateKey { name: "a".into(), ..CreateKey::default() }).await.unwrap();
    let process = Pid::from_raw(node.process_id.try_into().unwrap());
    let limit = |files| {
        prlimit(process, Resource::Nofile, Rlimit { current: Some(files), maximum: Some(4096) })
    };
    limit(0).unwrap();
    let (snapshot, ()) = tokio::join!(client.snapshot(), async {
        let waits = || {
            fs::read_to_string(cluster.log_since_restart(0))
                .unwrap()
                .contains("descriptors or memory are exhausted")
        };
        until("the snapshot waits for a descriptor", WAIT_TIMEOUT, waits).await;
        limit(4096).unwrap();
    });
    snapshot.expect("it is made when there are descriptors again");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unauthenticated_streams_use_bounded_memory() {
    let connections = size("CHAOS_CONNECTIONS", 100);
    let time = Duration::from_secs(size("CHAOS_FLOOD_S", 1) as u64);
    for (name, padding, body_never_comes) in [
        ("wide heads", 15_000, true),
        ("bodies that never come", 0, true),
        ("whole requests", 0, false),
    ] {
        let cluster = DevCluster::start(&ClusterOptions {
            nodes: size("CHAOS_NODES", 1),
            ..ClusterOptions::default()
        })
        .await;
        let leader = cluster.leader().await;
        let node = &cluster.nodes[leader];
        let honest = cluster.direct(leader);
        honest
            .create_key(&CreateKey { name: "treasure".into(), ..CreateKey::default() })
            .await
            .unwrap();
        let (quiet, before) = measure(&honest, node.process_id, sleep(time)).await;
        let mode = FloodMode::Streams { padding, body_never_comes };
        let mut flood = Flood::start(&cluster.ca, &[(connections, &node.address, mode)]);
        let flooding = async {
            flood.await_connected().await;
            sleep(time).await;
        };
        let (loaded, peak_memory) = measure(&honest, node.process_id, flooding).await;
        cluster.direct(leader).health().await.expect("a probe without a credential is answered");
        cluster.direct(leader).key("treasure").await.expect("a new connection is served");
        flood.end();
        let grown = peak_memory.saturating_sub(before) >> 10;
        let times = loaded.div_duration_f64(quiet);
        let label = format!("{connections} connections with 250 streams, {name}");
        figure(&format!("{label}: memory added"), format!("{grown} MiB"));
        figure(
            &format!("{label}: honest p99"),
            format!("{loaded:.2?}, {times:.1} times {quiet:.2?}"),
        );
        assert!(grown < 256, "{name}");
        // Check latency only if `CHAOS_P99_TIMES` is set, because it is meaningful only for a
        // release build on an idle machine.
        if let Ok(max_ratio) = std::env::var("CHAOS_P99_TIMES") {
            assert!(times <= max_ratio.parse().unwrap(), "{name}");
        }
    }
}

/// Encrypts in a loop until `end` completes. Returns the p99 latency and the server's peak resident
/// memory in KiB.
async fn measure(client: &Client, process: u32, end: impl Future<Output = ()>) -> (Duration, u64) {
    let mut latencies = Vec::new();
    let mut peak_memory = 0;
    let calling = async {
        loop {
            let started = Instant::now();
            client
                .encrypt(
                    "treasure",
                    &Encrypt {
                        plaintext: b"honest".to_vec().into(),
                        aad: Bytes64::default(),
                        ..Encrypt::default()
                    },
                )
                .await
                .expect("an honest caller is served");
            latencies.push(started.elapsed());
            let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap();
            let resident =
                status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.strip_suffix("kB"));
            peak_memory = peak_memory.max(resident.unwrap().trim().parse().unwrap());
            sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::select! {
        () = end => {}
        () = calling => {}
    }
    latencies.sort_unstable();
    (latencies[latencies.len() * 99 / 100], peak_memory)
}
