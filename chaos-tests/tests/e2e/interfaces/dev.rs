//! Tests `strongroom dev` and the getting-started commands in the docs.

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, binary};
use chaos_tests::isolated;
use chaos_tests::joining_node::output_text;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;
use wire::Time;

use crate::e2e::support::until;

const START_TIMEOUT: Duration = Duration::from_mins(3);

/// The documentation sections whose commands the test runs. Sections that install software are left
/// out.
const PAGES: [(&str, &[&str]); 6] = [
    ("README.md", &["## A tour"]),
    ("docs/operating/operations.md", &["## For an auditor"]),
    ("docs/using/approvals.md", &["## Try it"]),
    ("docs/operating/report.md", &["## Make and verify a report"]),
    ("docs/using/console.md", &["## The inventory"]),
    (
        "docs/operating/incidents.md",
        &["## A token has leaked", "## A key has leaked", "## A node is compromised"],
    ),
];

/// The sections whose commands need curl.
const CURL_PAGES: [(&str, &[&str]); 2] = [
    ("README.md", &["## Use it from a program"]),
    ("docs/getting-started/developers.md", &["## The first request", "## Batches"]),
];

/// A script that extracts and runs the example commands on a node's web start page.
const START_PAGE: &str = "
echo 4111 > card.txt
curl -sS --cacert \"$STRONGROOM_CACERT\" https://127.0.0.1:8443/ | sed 's/<[^>]*>//g' | grep ^strongroom > page.sh
source page.sh
strongroom decrypt card.sealed
";

/// Runs the documented commands verbatim. As after `cargo dev`, the binary is not on `PATH` until
/// `strongroom-dev/env` is sourced.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_pages_are_typed_word_for_word() {
    // The docs use fixed ports, so run in a private network namespace.
    if !isolated::enter(module_path!(), "the_pages_are_typed_word_for_word", Time::now()) {
        return;
    }
    let directory = tempfile::tempdir().expect("a folder");
    let dev = start_dev(directory.path()).await;
    let (output, failed) = run_commands(directory.path(), &all_commands(&PAGES)).await;
    // Two documented commands are meant to fail: one uses a disabled key, and one needs approval.
    assert_eq!(
        failed,
        [
            "strongroom decrypt plan.sealed",
            "strongroom --token-file ann.token key destroy ledger --reason \"the ledger was migrated\" --yes"
        ]
    );
    for expected in [
        "\nattack at dawn\n",
        "n1 is killed. To start it again: strongroom dev restart n1\n",
        "survives       0 nodes",
        "\nn1 serves\n",
        "the key is disabled",
        "\ndevelopment: true\n",
        "forgery",
    ] {
        assert!(output.contains(expected), "the output lacks {expected:?}");
    }

    close_terminal(dev).await;
    // All nodes must have stopped, including the restarted one, which is not a child of `strongroom
    // dev`.
    for port in [8443, 8453, 8463] {
        TcpListener::bind(("127.0.0.1", port)).expect("all nodes are stopped");
    }
    let late = shell(directory.path(), "\"$PROGRAM\" dev restart n1")
        .output()
        .await
        .expect("the process runs");
    assert_fails(&late, "the cluster is stopped: `strongroom dev` starts");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_curl_examples_are_typed_word_for_word() {
    if !isolated::enter(module_path!(), "the_curl_examples_are_typed_word_for_word", Time::now()) {
        return;
    }
    let directory = tempfile::tempdir().expect("a folder");
    let dev = start_dev(directory.path()).await;
    let script = format!("source strongroom-dev/env\n{}{START_PAGE}", all_commands(&CURL_PAGES));
    let (output, failed) = run_commands(directory.path(), &script).await;
    close_terminal(dev).await;
    assert!(failed.is_empty(), "{failed:?}");
    for expected in [
        "\"code\":\"wrong_state\"",
        "{\"results\":[{\"ciphertext\":",
        "{\"results\":[{\"problem\":",
        "\n4111\n",
    ] {
        assert!(output.contains(expected), "the output lacks {expected:?}");
    }
}

/// Starts `strongroom dev` as `cargo dev` does, and waits for its cluster.
async fn start_dev(directory: &Path) -> Child {
    let log = fs::File::create(directory.join("dev.log")).expect("a file");
    let mut dev = shell(directory, "exec \"$PROGRAM\" dev");
    let dev =
        dev.env("CARGO_PKG_NAME", "strongroom").stdout(log).spawn().expect("the process runs");
    let description = directory.join("strongroom-dev/cluster.json");
    until("a whole cluster", START_TIMEOUT, || description.exists()).await;
    dev
}

/// Simulates closing the terminal of `strongroom dev`.
async fn close_terminal(mut dev: Child) {
    let process = Pid::from_raw(i32::try_from(dev.id().expect("the process runs")).expect("an id"));
    kill_process(process.expect("an id"), Signal::HUP).expect("the process runs");
    assert!(dev.wait().await.expect("the process exits").success());
}

/// Runs all commands, and returns their output and the commands that failed.
async fn run_commands(directory: &Path, commands: &str) -> (String, Vec<String>) {
    let script = format!("trap 'echo \"failed: $BASH_COMMAND\"' ERR\n{commands}");
    let output = output_text(&shell(directory, &script).output().await.expect("the process runs"));
    println!("{output}");
    let failed = output.lines().filter_map(|line| line.strip_prefix("failed: "));
    let failed = failed.map(str::to_owned).collect();
    (output, failed)
}

fn all_commands(pages: &[(&str, &[&str])]) -> String {
    pages.iter().map(|(page, headings)| commands(page, headings)).collect()
}

fn shell(directory: &Path, script: &str) -> Command {
    let mut shell = Command::new("bash");
    shell.args(["-c", script]).current_dir(directory).kill_on_drop(true);
    shell.env("PATH", "/usr/bin:/bin").env("PROGRAM", binary());
    shell
}

/// Returns the contents of all `sh` code blocks under these headings of a documentation page.
fn commands(page: &str, headings: &[&str]) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let text = fs::read_to_string(root.join(page)).expect("the page is there");
    let mut result = String::new();
    for heading in headings {
        let (_, section) =
            text.split_once(&format!("\n{heading}\n")).expect("the heading is there");
        let section = section.split("\n## ").next().expect("there is a first part");
        let blocks = section.split("```sh\n").skip(1).filter_map(|block| block.split("```").next());
        result.extend(blocks);
    }
    assert!(!result.is_empty(), "{page} shows no command");
    result
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_is_killed_and_restarted() {
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let data = cluster.folder().join("data");
    let run_dev = async |args: &[&str]| {
        let mut command = Command::new(binary());
        command.arg("dev").args(args).arg("--data-dir").arg(&data);
        command.output().await.expect("the process runs")
    };
    let process = || {
        let text = fs::read(data.join("cluster.json")).expect("the file exists");
        let document: Value = serde_json::from_slice(&text).expect("JSON");
        document["nodes"][1]["pid"].as_u64().expect("a process id")
    };
    let first = process();

    assert_fails(
        &run_dev(&["kill", "n4"]).await,
        "there is no node \"n4\"; the nodes are n1, n2, n3",
    );
    assert_succeeds(&run_dev(&["kill", "n2"]).await, "n2 is killed");
    assert_fails(&run_dev(&["kill", "n2"]).await, "n2 is not running");
    let id = cluster.nodes[1].id.to_string();
    assert_succeeds(&run_dev(&["restart", &id]).await, "n2 serves");
    cluster.await_serving(1).await;
    let second = process();
    assert_ne!(first, second);
    // Restarting a running node stops it first.
    assert_succeeds(&run_dev(&["restart", "n2"]).await, "n2 serves");
    assert_ne!(second, process());

    // `dev kill` also finds a node that was started manually.
    cluster.kill(0);
    cluster.restart(0).await;
    assert_succeeds(&run_dev(&["kill", "n1"]).await, "n1 is killed");
    assert!(!cluster.is_running(0));

    assert_fails(&run_dev(&["--nodes", "5", "kill", "n1"]).await, "cannot be used with");
    let elsewhere = Command::new(binary()).args(["dev", "kill", "n1"]).current_dir("/").output();
    assert_fails(&elsewhere.await.expect("the process runs"), "strongroom-dev holds no cluster");
}

/// Starts `dev` on free ports, and returns it with the line that it prints when it is ready.
async fn start_on_free_ports(data: &Path, nodes: &str) -> (Child, Value) {
    let mut command = Command::new(binary());
    command
        .args(["dev", "--base-port", "0", "-o", "json", "--nodes", nodes, "--data-dir"])
        .arg(data);
    let mut dev = command.stdout(Stdio::piped()).kill_on_drop(true).spawn().expect("it starts");
    let mut line = String::new();
    let mut stdout = BufReader::new(dev.stdout.as_mut().expect("it is piped"));
    timeout(START_TIMEOUT, stdout.read_line(&mut line)).await.expect("it is ready").expect("text");
    let description: Value = serde_json::from_str(&line).expect("JSON");
    assert_eq!(description, read_description(data));
    (dev, description)
}

fn read_description(data: &Path) -> Value {
    serde_json::from_slice(&fs::read(data.join("cluster.json")).expect("it exists")).expect("JSON")
}

fn addresses(description: &Value) -> Vec<&str> {
    let nodes = description["nodes"].as_array().expect("a list");
    nodes.iter().map(|node| node["address"].as_str().expect("an address")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_get_free_ports_and_end_with_a_killed_dev() {
    let folder = tempfile::tempdir().expect("a folder");
    let data = folder.path().join("a");
    let other_data = folder.path().join("b");
    let ((mut dev, first), (_other, other)) =
        tokio::join!(start_on_free_ports(&data, "2"), start_on_free_ports(&other_data, "1"));
    assert!(!addresses(&first).contains(&addresses(&other)[0]));
    for protocol in ["aws_endpoint", "vault_address", "kmip_address"] {
        assert!(other["nodes"][0][protocol].is_string(), "{other}");
    }

    let mut restart = Command::new(binary());
    restart.args(["dev", "restart", "n2", "--data-dir"]).arg(&data);
    assert_succeeds(&restart.output().await.expect("the process runs"), "n2 serves");
    dev.kill().await.expect("it runs");
    let has_ended = |address: &&str| TcpStream::connect(address).is_err();
    until("the nodes end", START_TIMEOUT, || addresses(&first).iter().all(has_ended)).await;

    // Both nodes must move, and still find each other.
    let take = |address: &&str| TcpListener::bind(address).ok();
    let _taken: Vec<_> = addresses(&first).iter().map(take).collect();
    let (_dev, moved) = start_on_free_ports(&data, "2").await;
    assert!(addresses(&moved).iter().all(|address| !addresses(&first).contains(address)));
    let mut create = Command::new("sh");
    create.args(["-c", r#". "$0/env" && "$1" key create moved"#]).arg(&data).arg(binary());
    assert_succeeds(&create.output().await.expect("the process runs"), "moved");
}

fn assert_succeeds(output: &Output, expected: &str) {
    let printed = output_text(output);
    assert!(output.status.success() && printed.contains(expected), "{}: {printed}", output.status);
}

fn assert_fails(output: &Output, expected: &str) {
    let printed = output_text(output);
    assert!(
        output.status.code() == Some(1) && printed.contains(expected),
        "{}: {printed}",
        output.status
    );
}
