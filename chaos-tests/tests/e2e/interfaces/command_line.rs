//! Tests CLI usability: node names as arguments, terminal width, closed pipes and unreachable
//! clusters.

use std::fs::{self, Permissions};
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, binary};
use chaos_tests::joining_node::{output_text, run};
use chaos_tests::terminal::{run_with_input, run_with_width};
use serde_json::Value;

use crate::e2e::support::{until, until_status};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_cli_handles_terminals_pipes_and_outages() {
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let survives = |status: &wire::ClusterStatus| status.survives.nodes == 1;
    until_status(&cluster, "one failure is tolerated", Duration::from_mins(1), survives).await;

    nodes_have_names(&cluster).await;
    a_closed_pipe_is_not_an_error(&cluster);
    tables_fit_into_the_window(&cluster).await;
    key_destruction_asks_for_confirmation(&cluster).await;
    status_finds_the_cluster_behind_addresses_that_hang(&cluster).await;
    quorum_loss_is_reported_in_one_line(&mut cluster).await;
}

async fn run_cli(cluster: &DevCluster, args: &str) -> Output {
    cluster.run_cli(&args.split(' ').collect::<Vec<_>>()).await
}

fn stdout(output: &Output) -> String {
    assert!(output.status.success(), "{}: {}", output.status, output_text(output));
    String::from_utf8(output.stdout.clone()).expect("the output is UTF-8")
}

async fn nodes_have_names(cluster: &DevCluster) {
    let third = &cluster.nodes[2];
    let is_cordoned = async || {
        let status = cluster.status().await;
        status.nodes.iter().any(|node| node.id == third.id && node.cordoned)
    };
    stdout(&run_cli(cluster, &format!("cluster cordon {}", third.name)).await);
    assert!(is_cordoned().await);
    stdout(&run_cli(cluster, &format!("cluster uncordon {}", third.id)).await);
    assert!(!is_cordoned().await);
    let unknown = run_cli(cluster, "cluster cordon n9").await;
    assert_eq!(unknown.status.code(), Some(1));
    assert!(output_text(&unknown).contains("there is no node n9"), "{}", output_text(&unknown));
    let names = stdout(&run_cli(cluster, "cluster transfer-leader --to n2").await);
    assert_eq!(names, "");
}

async fn key_destruction_asks_for_confirmation(cluster: &DevCluster) {
    stdout(&run_cli(cluster, "key create letters").await);
    let destroy_with_input = |response: &str| {
        let command = cluster.cli_command(&["key", "destroy", "letters"]);
        run_with_input(command.into_std(), response)
    };
    let (status, output) = destroy_with_input("no");
    assert!(!status.success() && output.contains("will become unreadable"), "{output}");
    assert!(stdout(&run_cli(cluster, "key show letters").await).contains("enabled"));
    let (status, output) = destroy_with_input("yes");
    assert!(status.success() && output.contains("destroys at"), "{output}");
    // Without a terminal there is no confirmation prompt.
    stdout(&run_cli(cluster, "key cancel-destruction letters").await);
    assert!(stdout(&run_cli(cluster, "key destroy letters").await).contains("destroys at"));
}

/// Checks that commands exit quietly when stdout is closed early, as with `| head`.
fn a_closed_pipe_is_not_an_error(cluster: &DevCluster) {
    let config = cluster.nodes[0].config.display().to_string();
    for args in [
        "--help",
        "completions bash",
        "status",
        "cluster ca",
        "key list -o json",
        "random --raw 65536",
        &format!("health --config {config}"),
    ] {
        let (reader, writer) = std::io::pipe().expect("a pipe");
        drop(reader);
        let mut command = cluster.cli_command(&args.split(' ').collect::<Vec<_>>()).into_std();
        let child = command.stdin(Stdio::null()).stdout(writer).stderr(Stdio::piped()).spawn();
        let output =
            child.and_then(std::process::Child::wait_with_output).expect("the process runs");
        assert!(output.status.success(), "{args}: {}: {}", output.status, output_text(&output));
        assert_eq!(output_text(&output), "", "{args}");
    }
}

async fn tables_fit_into_the_window(cluster: &DevCluster) {
    stdout(
        &run_cli(cluster, "key create a-key-with-a-rather-long-name --rotation-period 90d").await,
    );
    for args in ["status", "cluster status", "cluster status -o wide", "key list"] {
        for columns in [60, 100] {
            let command = cluster.cli_command(&args.split(' ').collect::<Vec<_>>());
            let text = run_with_width(command.into_std(), columns);
            let widest = text.lines().map(|line| line.trim_end().chars().count()).max();
            assert!(widest <= Some(columns.into()), "{args} in {columns} columns:\n{text}");
        }
    }
    let piped = stdout(&run_cli(cluster, "key list").await);
    let columns: Vec<_> = piped.lines().next().expect("a header").split_whitespace().collect();
    assert_eq!(columns, ["NAME", "ALGORITHM", "STATE", "VERSION", "CREATED", "ROTATES"]);
    let names = stdout(&run_cli(cluster, "key list -o name").await);
    assert_eq!(names, "a-key-with-a-rather-long-name\n");
}

async fn status_finds_the_cluster_behind_addresses_that_hang(cluster: &DevCluster) {
    // These listeners simulate hung nodes: the kernel accepts connections, but nothing responds.
    let hanging: [TcpListener; 2] =
        std::array::from_fn(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port"));
    let mut addresses =
        hanging.each_ref().map(|it| it.local_addr().expect("bound").to_string()).to_vec();
    addresses.push(cluster.nodes[1].address.clone());
    for args in [&["status", "-o", "json"][..], &["key", "list"]] {
        let mut command = cluster.cli_command(args);
        let output = run(command.env("STRONGROOM_ADDR", addresses.join(","))).await;
        let text = stdout(&output);
        if args[0] == "status" {
            let status: Value = serde_json::from_str(&text).expect("JSON");
            assert!(status["cluster"]["leader"].is_u64(), "{text}");
        }
    }
}

async fn quorum_loss_is_reported_in_one_line(cluster: &mut DevCluster) {
    stdout(&run_cli(cluster, "status --check").await);
    cluster.kill(1);
    cluster.await_exit(1).await;
    let gone = |status: &wire::ClusterStatus| status.survives.nodes == 0;
    until_status(cluster, "the loss is seen", Duration::from_mins(1), gone).await;
    let fragile = run_cli(cluster, "status --check").await;
    assert_eq!(fragile.status.code(), Some(2), "{}", output_text(&fragile));
    assert!(output_text(&fragile).contains("n2 (id "), "{}", output_text(&fragile));

    cluster.kill(2);
    cluster.await_exit(2).await;
    let list = run_cli(cluster, "key list").await;
    assert_eq!(list.status.code(), Some(2), "{}", output_text(&list));
    let output = output_text(&list);
    assert_eq!(output.lines().count(), 1, "{output}");
    assert!(
        output.contains("no quorum") && output.contains("n2 (") && output.contains("n3 ("),
        "{output}"
    );
    assert!(output.contains(", since 2"), "{output}");

    let status = stdout(&run_cli(cluster, "status").await);
    let lines = status.lines().filter(|line| line.starts_with("no quorum"));
    assert_eq!(lines.count(), 1, "{status}");
    assert_eq!(run_cli(cluster, "status --check").await.status.code(), Some(2));
    let config = cluster.nodes[0].config.display().to_string();
    let stale = stdout(&run_cli(cluster, &format!("status --stale --config {config}")).await);
    assert!(stale.contains("local node") && stale.contains("lineage"), "{stale}");
}

/// CLI processes hold tokens and private keys, so they must disable core dumps. Linux shows this by
/// making root the owner of the process's `/proc` files.
#[tokio::test]
async fn the_cli_disables_core_dumps() {
    const NOBODY: u32 = 65534;
    let folder = tempfile::tempdir().expect("a folder");
    let program = folder.path().join("strongroom");
    fs::copy(binary(), &program).expect("a copy that everybody can run");
    fs::set_permissions(folder.path(), Permissions::from_mode(0o755))
        .expect("this process is the owner");
    let mut command = Command::new(program);
    // Reading the token from stdin keeps the process alive while the test inspects it.
    command.args(["key", "list", "--token-file", "/dev/stdin"]).stdin(Stdio::piped());
    if rustix::process::geteuid().is_root() {
        command.uid(NOBODY);
    }
    let mut command = command.spawn().expect("the process runs");
    let memory = format!("/proc/{}/mem", command.id());
    until("its memory is root's", Duration::from_secs(10), || {
        fs::metadata(&memory).expect("the process is running").uid() == 0
    })
    .await;
    command.kill().expect("the process is running");
    command.wait().expect("the process exits");
}
