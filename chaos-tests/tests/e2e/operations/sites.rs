//! Follows the manual's page on sites: two sites with an arbiter and a standby lose one site.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm};
use chaos_tests::joining_node::{NodeFiles, output_text};
use wire::{ClusterStatus, KeyState};

use crate::e2e::support::until_status;

const TIMEOUT: Duration = Duration::from_mins(1);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_sites_and_an_arbiter_keep_working_after_losing_a_site() {
    let zones = &["a", "a", "b", "b", "c"];
    let options =
        ClusterOptions { nodes: 5, zones, arbiter: Some("n5"), ..ClusterOptions::default() };
    let mut cluster = DevCluster::bootstrap(&options).await;
    arbiter_serves_only_probes_and_metrics(&cluster);
    standby_joins_from_its_configuration(&mut cluster).await;

    let refused = run(&cluster, "cluster demote n2", false).await;
    assert!(
        refused.contains("lower the fault tolerance") && refused.contains("--yes"),
        "{refused}"
    );
    run(&cluster, "cluster demote n2 --yes", true).await;
    assert!(run(&cluster, "status", true).await.contains("It stops if zone b is lost."));
    run(&cluster, "cluster promote n2", true).await;
    run(&cluster, "cluster settings --preferred-zone b --min-destruction-after 1s", true).await;
    until_status(&cluster, "zone b leads", TIMEOUT, |status| matches!(status.leader, Some(3 | 4)))
        .await;

    for node in [2, 3, 5] {
        cluster.kill(node);
    }
    until_status(&cluster, "zone a leads", TIMEOUT, |status| matches!(status.leader, Some(1 | 2)))
        .await;
    destruction_backups_and_checkpoints_work(&cluster).await;
    kek_rotation_waits_for_the_eviction(&cluster).await;
}

async fn run(cluster: &DevCluster, arguments: &str, succeeds: bool) -> String {
    let mut command = cluster.cli_command(&arguments.split(' ').collect::<Vec<_>>());
    let output = chaos_tests::joining_node::run(command.current_dir(cluster.folder())).await;
    assert_eq!(output.status.success(), succeeds, "{arguments}: {}", output_text(&output));
    output_text(&output)
}

fn arbiter_serves_only_probes_and_metrics(cluster: &DevCluster) {
    let arbiter = &cluster.nodes[4];
    let get = |path: &str| {
        let mut stream = TcpStream::connect(&arbiter.admin_address).unwrap();
        write!(stream, "GET {path} HTTP/1.0\r\n\r\n").unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        response
    };
    assert!(get("/metrics").contains("\nstrongroom_arbiter 1"));
    assert!(get("/v1/sys/settled").ends_with(r#"{"settled":true}"#));
    assert!(get("/v1/sys/health").contains(r#""phase":"serving""#));
    assert!(get("/v1/keys").starts_with("HTTP/1.0 404"));
    let address = arbiter.address.trim_start_matches("https://");
    assert_eq!(
        TcpStream::connect(address).unwrap_err().kind(),
        std::io::ErrorKind::ConnectionRefused
    );
    assert!(!fs::read_to_string(cluster.data().join("env")).unwrap().contains(address));
    assert!(!arbiter.data_dir.join("tls.crt").exists());
}

async fn standby_joins_from_its_configuration(cluster: &mut DevCluster) {
    let files = NodeFiles::create(&cluster.data().join("far"), "far", Hsm::Embedded);
    let token_file = files.folder.join("join-token");
    let config = format!(
        "{}[join]\npeers = ['{}']\ntoken_file = '{}'\n",
        fs::read_to_string(&files.config).unwrap(),
        cluster.nodes[1].peer_address,
        token_file.display()
    );
    fs::write(&files.config, config).unwrap();
    let standby = files.serve().await;
    let create =
        "cluster join-token --role standby --auto-approve --operator-key data/operator.pem";
    let output = run(cluster, create, true).await;
    fs::write(token_file, format!("\u{feff}{}", output.replace('\n', "\r\n"))).unwrap();
    let has_joined = |status: &ClusterStatus| {
        status.kek.copies == 5
            && status.kek.rewrapped == status.kek.total
            && status.nodes.iter().any(|node| node.standby && node.behind_seconds == Some(0))
    };
    until_status(cluster, "the standby has caught up", TIMEOUT, has_joined).await;
    standby.add_to_cluster(cluster, 6);
    let status = run(cluster, "cluster status", true).await;
    for expected in ["│ n5  arbiter", "any 2 nodes or any zone", "A recovery from standby far"] {
        assert!(status.contains(expected), "{status}");
    }
}

async fn destruction_backups_and_checkpoints_work(cluster: &DevCluster) {
    run(cluster, "key create old", true).await;
    run(cluster, "key destroy old --after 1s", true).await;
    until_status(cluster, "the key is destroyed", TIMEOUT, |status| {
        status.last_destruction.is_some()
    })
    .await;
    assert_eq!(cluster.client().key("old").await.unwrap().state, KeyState::Destroyed);

    let key_pair = run(cluster, "backup keygen --out identity", true).await;
    let recipient = key_pair.split_whitespace().find(|word| word.starts_with("age1")).unwrap();
    run(cluster, &format!("backup --recipient {recipient} --out backup"), true).await;
    run(cluster, "backup verify backup --identity identity", true).await;

    let operators = run(cluster, "cluster operators", true).await;
    fs::write(cluster.folder().join("operators.pem"), operators).unwrap();
    run(cluster, "audit export --jsonl audit.jsonl", true).await;
    let verified =
        run(cluster, "audit verify audit.jsonl --whole --operators operators.pem", true).await;
    assert!(verified.contains("n1, n2, n5"), "{verified}");
}

async fn kek_rotation_waits_for_the_eviction(cluster: &DevCluster) {
    let epoch = cluster.client().rotate_kek().await.unwrap().epoch;
    let waits =
        |status: &ClusterStatus| status.kek.pending.as_ref().is_some_and(|kek| kek.holders == 2);
    until_status(cluster, "both remaining HSMs hold the new KEK", TIMEOUT, waits).await;
    let status = run(cluster, "status", true).await;
    for expected in ["2 of the 3 needed. It is missing on n3, n4", "Standby far does not respond"] {
        assert!(status.contains(expected), "{status}");
    }
    run(cluster, "cluster evict n3 --hsm-lost --yes", true).await;
    run(cluster, "cluster evict n4 --hsm-lost --yes", true).await;
    let is_done = |status: &ClusterStatus| {
        status.kek.epoch > epoch && status.exposures.iter().all(|lost| lost.rotated_at.is_some())
    };
    until_status(cluster, "the KEK and the keys are rotated", TIMEOUT, is_done).await;
}
