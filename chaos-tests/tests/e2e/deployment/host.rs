//! Tests how a node interacts with its host: signals, log output, address changes and exit codes.

use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm, Signal, binary, reserve_address};
use chaos_tests::joining_node::{NodeFiles, output_text, run};
use client::Request;
use serde_json::Value;
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};

use crate::e2e::support::{until, until_status};

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_termination_signals_stop_a_node() {
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let leader = cluster.leader().await;
    let signals =
        [Signal::HUP, Signal::USR1, Signal::USR2, Signal::ALARM, Signal::PROF, Signal::XFSZ];
    for signal in signals {
        cluster.signal(leader, signal);
    }
    // Check that the node survived the signals that the test just sent.
    cluster.await_serving(leader).await;
    assert!(cluster.is_running(leader));
    assert_eq!(cluster.leader().await, leader, "the leader must not change");

    cluster.signal(leader, Signal::QUIT);
    let log = cluster.await_self_exit(leader, WAIT_TIMEOUT).await;
    let log = log + &fs::read_to_string(server_log(&cluster, leader)).unwrap();
    assert!(log.contains("leadership was handed over"), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_rotation_and_level_changes_need_no_restart() {
    let folder = tempfile::tempdir().unwrap();
    let node_files = NodeFiles::create(folder.path(), "n1", Hsm::Embedded);
    let log = folder.path().join("node.log");
    let aside = folder.path().join("node.log.1");
    append_config(&node_files.config, &format!("[log]\nfile = '{}'\n", log.display()));
    let new_node = node_files.serve().await;
    let level = |level: &'static [&'static str]| {
        let mut command = Command::new(binary());
        command.arg("log-level").args(level).arg("--config").arg(&new_node.files.config);
        async move { output_text(&run(&mut command).await) }
    };
    assert_eq!(level(&[]).await, "info\n");
    assert_eq!(level(&["info,raft_store=debug"]).await, "info,raft_store=debug\n");
    assert!(level(&["loud,="]).await.contains("such as `info,raft_store=debug`"));

    fs::rename(&log, &aside).unwrap();
    new_node.signal(Signal::HUP);
    until("a new file", WAIT_TIMEOUT, || {
        fs::read_to_string(&log).is_ok_and(|it| it.contains("reloaded"))
    })
    .await;
    let first = fs::read_to_string(&aside).unwrap();
    assert!(
        first.contains("belongs to no cluster yet")
            && first.contains("strongroom init --operator-key FILE --config")
    );
    assert_eq!(level(&[]).await, "info\n", "as the configuration says");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_survives_a_closed_stderr() {
    let folder = tempfile::tempdir().unwrap();
    let node_files = NodeFiles::create(folder.path(), "n1", Hsm::Embedded);
    let (reader, writer) = std::io::pipe().unwrap();
    let mut command = Command::new(binary());
    command.arg("server").arg("--config").arg(&node_files.config).stderr(writer).kill_on_drop(true);
    let mut server = command.spawn().unwrap();
    drop((command, reader));
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while chaos_tests::joining_node::health(&node_files.config).await.stdout != b"uninitialised\n" {
        assert!(server.try_wait().unwrap().is_none() && Instant::now() < deadline);
        sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_logs_one_line_and_kek_rotation_survives_a_closed_stderr() {
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    for _ in 0..5 {
        std::net::TcpStream::connect(&cluster.nodes[0].peer_address).unwrap();
    }
    assert!(cluster.run_cli(&["key", "create", "ledger"]).await.status.success());
    let epoch = cluster.status().await.kek.epoch;
    cluster.terminate(0);
    cluster.await_exit(0).await;
    let log = fs::read_to_string(server_log(&cluster, 0)).unwrap();
    let is_created =
        |line: &&str| line.contains("CreateKey") && !line.contains(r#""by":"cluster""#);
    let lines: Vec<_> = log.lines().filter(is_created).collect();
    assert!(
        matches!(lines[..], [line] if line.contains("token:") && line.contains("ledger") && line.contains("operation")),
        "{log}"
    );
    assert!(!log.contains("handshake"), "a port check must not be logged: {log}");

    let mut command = Command::new(binary());
    command.arg("server").arg("--config").arg(&cluster.nodes[0].config);
    let mut server = command.stderr(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    cluster.await_serving(0).await;
    drop(server.stderr.take());
    cluster.client().rotate_kek().await.unwrap();
    until_status(&cluster, "the rotation ends", WAIT_TIMEOUT, |it| {
        it.kek.epoch > epoch && it.kek.rewrapped == it.kek.total
    })
    .await;
}

/// A node must exit on a fatal error even if its stderr is a full pipe that is never read.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_exits_even_if_stderr_is_blocked() {
    let folder = tempfile::tempdir().unwrap();
    let node_files = NodeFiles::create(folder.path(), "n1", Hsm::Embedded);
    fs::write(&node_files.data_dir, "no folder").unwrap();
    let (_reader, mut writer) = std::io::pipe().unwrap();
    let full_pipe = writer.try_clone().unwrap();
    rustix::io::ioctl_fionbio(&writer, true).unwrap();
    while std::io::Write::write(&mut writer, &[b'x'; 4096]).is_ok() {}
    rustix::io::ioctl_fionbio(&writer, false).unwrap();
    let mut command = Command::new(binary());
    command
        .arg("server")
        .arg("--config")
        .arg(&node_files.config)
        .stderr(full_pipe)
        .kill_on_drop(true);
    let mut server = command.spawn().unwrap();
    let ended = timeout(WAIT_TIMEOUT, server.wait()).await.expect("the process exits").unwrap();
    assert_eq!(ended.code(), Some(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exit_codes_identify_errors_that_a_restart_cannot_fix() {
    let folder = tempfile::tempdir().unwrap();
    let node_files = NodeFiles::create(folder.path(), "n1", Hsm::Embedded);
    let bad = folder.path().join("bad.toml");
    fs::write(&bad, "[node]\n").unwrap();
    let foreign = folder.path().join("foreign.toml");
    let text = fs::read_to_string(&node_files.config).unwrap();
    let data = node_files.data_dir.display().to_string();
    let other = folder.path().join("photos");
    fs::create_dir(&other).unwrap();
    fs::write(other.join("cat.jpg"), "").unwrap();
    fs::write(&foreign, text.replace(&data, &other.display().to_string())).unwrap();
    for (config, flags, code) in [
        (&bad, &["--sysexits"][..], 78),
        (&bad, &[], 1),
        (&foreign, &["--sysexits"], 65),
        (&foreign, &[], 1),
        (&bad, &["--sysexits", "--nonsense"], 64),
        (&bad, &["--nonsense"], 1),
    ] {
        let mut command = Command::new(binary());
        let output = run(command.arg("server").arg("--config").arg(config).args(flags)).await;
        assert_eq!(output.status.code(), Some(code), "{flags:?}: {}", output_text(&output));
    }

    for args in [
        &["init", "--operator-key", "key"][..],
        &["join", "--token", "sj.x", "--peer", "127.0.0.1:1"],
        &["recover", "--operator-key", "key"],
        &["restore", "--operator-key", "key", "--from", "backup", "--identity", "key"],
    ] {
        let mut command = Command::new(binary());
        command.args(args).arg("--sysexits").arg("--config").arg(&bad).current_dir(folder.path());
        let output = run(&mut command).await;
        assert_eq!(output.status.code(), Some(78), "{args:?}: {}", output_text(&output));
    }

    // With a wrong HSM PIN, the server waits for a new one instead of exiting.
    drop(node_files.clone().serve().await);
    fs::write(node_files.folder.join("pin"), "0000000000").unwrap();
    let mut command = Command::new(binary());
    command.args(["server", "--sysexits", "--config"]).arg(&node_files.config);
    command.stderr(Stdio::piped()).kill_on_drop(true);
    let mut server = command.spawn().unwrap();
    let mut logged = String::new();
    let mut stderr = tokio::io::BufReader::new(server.stderr.take().unwrap());
    while !logged.contains("waits for another PIN") {
        let line = tokio::io::AsyncBufReadExt::read_line(&mut stderr, &mut logged);
        assert!(timeout(WAIT_TIMEOUT, line).await.unwrap().unwrap() > 0, "it ended: {logged}");
    }
    assert!(server.try_wait().unwrap().is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_node_reports_its_removal() {
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let leader = cluster.leader().await;
    let removed = (leader + 1) % 3;
    let name = cluster.nodes[removed].id.to_string();
    let output = cluster.run_cli(&["cluster", "remove", &name, "--force", "--yes"]).await;
    assert!(output.status.success(), "{}", output_text(&output));
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        let health = health(&cluster, removed).await;
        if health["removed"] == true && health["phase"] != "serving" {
            break;
        }
        assert!(Instant::now() < deadline, "{health}");
        sleep(Duration::from_millis(100)).await;
    }
    assert!(cluster.is_running(removed), "a removed node must keep running");
    // A node that was removed from the cluster must reject even reads that allow stale data. It no
    // longer receives updates, so it cannot know whether the caller's API token has been revoked.
    let stale = cluster.direct(removed).stale_cluster().await.unwrap_err();
    assert_eq!(stale.code(), Some(wire::Code::NoLeader), "{stale}");
    let config = &cluster.nodes[removed].config;
    let mut join = chaos_tests::joining_node::join_command(config, ["127.0.0.1:1"], "sj.x");
    let output = run(join.arg("--sysexits")).await;
    assert_eq!(output.status.code(), Some(69));
    let printed = output_text(&output);
    assert!(
        !output.status.success() && printed.contains("was removed from its cluster"),
        "{printed}"
    );
}

/// Changes every node's peer address at once. No quorum remains at the old addresses, so
/// `peers.moved` must supply the new ones.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_members_change_address_at_once() {
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let moved: Vec<_> = (0..3).map(|_| reserve_address().to_string()).collect();
    let names = cluster.nodes.iter().map(|node| node.name.clone());
    let addresses: Vec<_> = names.zip(&moved).map(|(name, to)| format!("'{name}={to}'")).collect();
    for node in 0..3 {
        cluster.terminate(node);
    }
    for (node, address) in moved.iter().enumerate() {
        cluster.await_exit(node).await;
        let config = cluster.nodes[node].config.clone();
        let text = fs::read_to_string(&config).unwrap();
        let text = text.replace(&cluster.nodes[node].peer_address, address);
        let all = format!("[peers]\nmoved = [{}]\n", addresses.join(", "));
        fs::write(&config, text.replace("[peers]\n", &all)).unwrap();
    }
    for node in 0..3 {
        cluster.respawn(node).await;
    }
    for node in 0..3 {
        cluster.await_serving(node).await;
    }
    until_status(&cluster, "three voters", WAIT_TIMEOUT, |status| status.survives.nodes == 1).await;

    let logged = || {
        let logs = (0..3).map(|node| fs::read_to_string(cluster.log_since_restart(node)).unwrap());
        logs.map(|log| log.matches("MoveMember").count()).sum::<usize>()
    };
    until("the new addresses are replicated", WAIT_TIMEOUT, || logged() >= 3).await;

    // Once the new addresses are replicated, the `peers.moved` setting can be removed.
    for node in 0..3 {
        let config = cluster.nodes[node].config.clone();
        let text = fs::read_to_string(&config).unwrap();
        let lines: Vec<_> = text.lines().filter(|line| !line.starts_with("moved")).collect();
        fs::write(&config, lines.join("\n")).unwrap();
        cluster.terminate(node);
        cluster.restart(node).await;
    }
    until_status(&cluster, "three voters", WAIT_TIMEOUT, |status| status.survives.nodes == 1).await;
}

async fn health(cluster: &DevCluster, node: usize) -> Value {
    let response = cluster.direct(node).send(Request::get("/v1/sys/health")).await;
    response
        .ok()
        .and_then(|response| serde_json::from_slice(&response.body).ok())
        .unwrap_or_default()
}

fn server_log(cluster: &DevCluster, node: usize) -> std::path::PathBuf {
    cluster.folder().join("data").join(&cluster.nodes[node].name).join("server.log")
}

fn append_config(config: &Path, more: &str) {
    let text = fs::read_to_string(config).unwrap();
    fs::write(config, text + more).unwrap();
}
