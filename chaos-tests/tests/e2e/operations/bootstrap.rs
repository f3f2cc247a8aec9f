//! Tests auto-bootstrap: configured nodes form a cluster without an operator, and readmit a node
//! that lost its data.

mod lost_cluster;
mod scale_down;

use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::process::Output;
use std::time::Duration;

use chaos_tests::dev_cluster::{Hsm, binary};
use chaos_tests::joining_node::{JoiningNode, NodeFiles, output_text, run};
use client::Client;
use tokio::process::Command;
use tokio::time::{Instant, sleep};
use wire::{ClusterStatus, Phase};

use crate::e2e::support::audit::eventually;
use crate::e2e::support::figure;

/// The time allowed for empty nodes to form a cluster of three voters.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_mins(1);
const WAIT_TIMEOUT: Duration = Duration::from_secs(40);

struct BootstrapFixture {
    nodes: Vec<NodeFiles>,
    running: Vec<Option<JoiningNode>>,
    folder: tempfile::TempDir,
}

impl BootstrapFixture {
    /// Configures three nodes, appending `more` to each `[bootstrap]` section.
    fn new(more: &str) -> Self {
        Self::with_nodes(3, more)
    }

    fn with_nodes(nodes: usize, more: &str) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let names = (1..=nodes).map(|node| format!("n{node}"));
        let node_files: Vec<_> = names
            .map(|name| NodeFiles::create(&folder.path().join(&name), &name, Hsm::Embedded))
            .collect();
        let secret = folder.path().join("secret");
        if !secret.exists() {
            fs::write(&secret, "of thirty-two characters, at the least\n").expect("written");
        }
        for files in &node_files {
            let mut text = fs::read_to_string(&files.config).expect("the file exists");
            let _ = write!(
                text,
                "[bootstrap]\n{}secret_file = '{}'\n{more}",
                member_settings(&node_files),
                secret.display()
            );
            fs::write(&files.config, text.replace("FOLDER", &folder.path().display().to_string()))
                .expect("written");
        }
        let running = (0..node_files.len()).map(|_| None).collect();
        Self { nodes: node_files, running, folder }
    }

    fn start(&mut self, node: usize) {
        self.running[node] = Some(self.nodes[node].clone().start());
    }

    /// Kills the node and deletes its data and HSM token, keeping only the configuration and PIN.
    fn wipe(&mut self, node: usize) {
        self.running[node] = None;
        let files = &self.nodes[node];
        fs::remove_dir_all(&files.data_dir).expect("the path exists");
        fs::remove_file(files.folder.join("token")).expect("the path exists");
    }

    async fn strongroom(&self, node: usize, arguments: &[&str]) -> Output {
        let config = &self.nodes[node].config;
        run(Command::new(binary()).args(arguments).env("STRONGROOM_CONFIG", config)).await
    }

    /// Waits until `health` fails with a message that contains `reason`, and returns the message.
    async fn await_reason(&self, node: usize, reason: &str) -> String {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            let health = self.strongroom(node, &["health"]).await;
            let text = output_text(&health);
            if !health.status.success() && text.contains(reason) {
                return text;
            }
            assert!(Instant::now() < deadline, "node {node} does not say {reason:?}: {text}");
            sleep(Duration::from_millis(200)).await;
        }
    }

    fn edit_config(&self, node: usize, edit: impl FnOnce(String) -> String) {
        let file = &self.nodes[node].config;
        fs::write(file, edit(fs::read_to_string(file).expect("the file exists"))).expect("written");
    }

    fn client(&self, token: &str, ca: &str) -> Client {
        Client::builder(
            self.nodes.iter().map(|files| format!("https://{}", files.listen_addresses[0])),
        )
        .ca_pem(ca)
        .token(token.trim())
        .build()
        .expect("the addresses are valid")
    }

    /// Returns the node's certificate chain, which ends with the cluster CA.
    fn ca(&self, node: usize) -> String {
        fs::read_to_string(self.nodes[node].data_dir.join("tls.crt")).unwrap_or_default()
    }
}

/// Returns the `expect` and `peers` settings of `[bootstrap]` for these nodes.
fn member_settings(node_files: &[NodeFiles]) -> String {
    let names: Vec<_> = node_files.iter().map(|files| &files.name).collect();
    let peers: Vec<_> =
        node_files.iter().map(|files| files.listen_addresses[1].to_string()).collect();
    format!("expect = {names:?}\npeers = {peers:?}\n")
}

async fn await_three_voters(client: &Client, limit: Duration) -> ClusterStatus {
    let deadline = Instant::now() + limit;
    loop {
        let seen = client.cluster().await;
        if let Ok(status) = &seen {
            let serving = |node: &&wire::NodeStatus| node.phase == Some(Phase::Serving);
            let serve = status.nodes.iter().filter(serving).count();
            if serve == 3 && status.nodes.len() == 3 && status.survives.nodes == 1 {
                return seen.expect("checked above");
            }
        }
        assert!(Instant::now() < deadline, "no cluster of three voters within {limit:?}: {seen:?}");
        sleep(Duration::from_millis(50)).await;
    }
}

async fn first_token(path: &Path) -> String {
    let deadline = Instant::now() + BOOTSTRAP_TIMEOUT;
    loop {
        match fs::read_to_string(path) {
            Ok(token) if !token.is_empty() => return token,
            _ => assert!(Instant::now() < deadline, "no first token in {}", path.display()),
        }
        sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_bootstrap_and_readmit_a_wiped_node() {
    let mut fixture = BootstrapFixture::new("");
    let started = Instant::now();
    for node in 0..3 {
        fixture.start(node);
    }
    // `init` can run on any node, and waits for the bootstrap to finish.
    let init = fixture.strongroom(2, &["init", "--operator-key", "-"]).await;
    assert!(init.status.success(), "{}", output_text(&init));
    let response: serde_json::Value = serde_json::from_slice(&init.stdout).expect("JSON");
    let text = |field: &str| response[field].as_str().expect("the field exists").to_owned();
    let client = fixture.client(&text("token"), &text("ca"));
    for node in 0..3 {
        let health = client.pinned(node).health().await.expect("its certificate is the cluster's");
        assert_eq!(health.phase, Phase::Serving, "`init` returns only when every node serves");
    }
    let status = await_three_voters(&client, BOOTSTRAP_TIMEOUT).await;
    figure("three voters after", format!("{} ms", started.elapsed().as_millis()));
    let bootstrap = status.installation.expect("the cluster was auto-bootstrapped");
    assert!(!bootstrap.operator_key_made, "the operator's key must replace the generated one");
    assert_eq!(
        client.settings().await.expect("the node responds").minting,
        Some(wire::Minting::Within)
    );

    // `init` cannot be repeated once the first admin token has been used.
    let again = fixture.strongroom(0, &["init", "--operator-key", &text("operator_key")]).await;
    assert!(!again.status.success());
    assert!(output_text(&again).contains("the first token was used"), "{}", output_text(&again));
    let joined = fixture.strongroom(1, &["join", "--token", "x", "--peer", "a:1"]).await;
    assert!(joined.status.success(), "`join` must succeed on a member: {}", output_text(&joined));

    let before = status.nodes.iter().find(|node| node.name == "n2").expect("a member").id;
    fixture.wipe(1);
    fixture.start(1);
    let started = Instant::now();
    let deadline = started + WAIT_TIMEOUT;
    loop {
        let now = await_three_voters(&client, WAIT_TIMEOUT).await;
        let id = now.nodes.iter().find(|node| node.name == "n2").expect("a member").id;
        if id != before {
            break;
        }
        assert!(Instant::now() < deadline, "n2 is still node {before}");
        sleep(Duration::from_millis(50)).await;
    }
    figure(
        "a node without its volume votes again after",
        format!("{} ms", started.elapsed().as_millis()),
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn init_with_dual_control_leaves_two_administrators_and_a_rule() {
    let mut fixture = BootstrapFixture::new("");
    let folder = tempfile::tempdir().unwrap();
    for node in 0..3 {
        fixture.start(node);
    }
    let key = folder.path().join("operator.pem");
    let init = fixture
        .strongroom(1, &["init", "--dual-control", "--operator-key", key.to_str().unwrap()])
        .await;
    assert!(init.status.success(), "{}", output_text(&init));
    let printed: serde_json::Value = serde_json::from_slice(&init.stdout).unwrap();
    assert_eq!(printed.get("token"), None);
    let [first, second] = [0, 1].map(|it| {
        fixture.client(
            printed["administrators"][it]["token"].as_str().unwrap(),
            printed["ca"].as_str().unwrap(),
        )
    });
    let tokens = first.tokens(&wire::Page::default()).await.unwrap().tokens;
    assert_eq!(tokens.iter().map(|it| &*it.name).collect::<Vec<_>>(), ["admin-1", "admin-2"]);
    let Err(client::Error::Problem(problem)) =
        first.delete_approval_rule(&client::Place::Cluster, "dual-control").await
    else {
        panic!("one administrator deleted the rule")
    };
    let wire::PendingApproval { id, hash, .. } = *problem.approval.clone().unwrap();
    second
        .approve_request(&id, &wire::DecideApproval { hash, comment: String::new() })
        .await
        .unwrap();
    first.execute_approval(&id, &wire::OperationBody::default()).await.unwrap();
    assert_eq!(first.approval_rules(&client::Place::Cluster).await.unwrap().approval_rules, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_node_stays_out_until_the_grant_is_renewed() {
    let more = "operators_file = 'FOLDER/signed/operators'\ngrant_file = 'FOLDER/signed/grant'\n\
                token_file = 'FOLDER/first-token'\n";
    let mut fixture = BootstrapFixture::new(more);
    let folder = fixture.folder.path().to_owned();
    let key = folder.join("operator.pem");
    let key = key.display().to_string();
    let signed = folder.join("signed");
    fs::create_dir(&signed).expect("a folder");
    fs::copy(folder.join("secret"), signed.join("secret")).expect("copied");
    let out = signed.display().to_string();
    let grant = ["operator", "grant", "--operator-key", &key, "--out", &out];
    let granted = fixture.strongroom(0, &grant).await;
    assert!(granted.status.success(), "{}", output_text(&granted));
    for node in 0..3 {
        fixture.start(node);
    }
    let token = first_token(&folder.join("first-token")).await;
    let deadline = Instant::now() + BOOTSTRAP_TIMEOUT;
    while fixture.ca(0).is_empty() {
        assert!(Instant::now() < deadline, "no certificate was issued");
        sleep(Duration::from_millis(50)).await;
    }
    let client = fixture.client(&token, &fixture.ca(0));
    let status = await_three_voters(&client, BOOTSTRAP_TIMEOUT).await;
    assert!(!status.installation.expect("the cluster was auto-bootstrapped").operator_key_made);

    let mut remove = Command::new(binary());
    remove.args(["cluster", "remove", "n3", "--force", "--yes"]);
    remove.env("STRONGROOM_ADDR", format!("https://{}", fixture.nodes[0].listen_addresses[0]));
    remove.env("STRONGROOM_CACERT", fixture.ca(0)).env("STRONGROOM_TOKEN", token.trim());
    let removed = run(&mut remove).await;
    assert!(removed.status.success(), "{}", output_text(&removed));
    assert!(output_text(&removed).contains("init --renew-grant"), "{}", output_text(&removed));
    let status = client.cluster().await.expect("two are left");
    assert_eq!(status.installation.expect("the cluster was auto-bootstrapped").grant, None);
    fixture.wipe(2);
    fixture.start(2);
    let log = fixture.nodes[2].folder.join("server.log");
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while !fs::read_to_string(&log)
        .unwrap_or_default()
        .contains("no longer admits nodes automatically")
    {
        assert!(Instant::now() < deadline, "n3 does not say why it stays out");
        sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(client.cluster().await.expect("two are left").nodes.len(), 2);

    // Replace the shared secret with which nodes join automatically, as after a leak: give all
    // nodes a new one, and have an operator approve it for future joins.
    fs::write(folder.join("secret"), "another one that has thirty-two characters\n")
        .expect("written");
    for node in 0..3 {
        fixture.running[node] = None;
        fixture.start(node);
    }
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while client.cluster().await.is_err() {
        assert!(Instant::now() < deadline, "two of two are back, and do not serve");
        sleep(Duration::from_millis(50)).await;
    }
    let renewed = fixture.strongroom(0, &["init", "--renew-grant", "--operator-key", &key]).await;
    assert!(renewed.status.success(), "{}", output_text(&renewed));
    await_three_voters(&client, WAIT_TIMEOUT).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revoked_or_stolen_secret_is_never_renewed_but_a_paused_one_is() {
    let mut fixture = BootstrapFixture::new("");
    let key = fixture.folder.path().join("operator.pem").display().to_string();
    (0..3).for_each(|node| fixture.start(node));
    let init = fixture.strongroom(0, &["init", "--operator-key", &key, "-o", "json"]).await;
    let created: serde_json::Value = serde_json::from_slice(&init.stdout).expect("JSON");
    let client = fixture.client(created["token"].as_str().expect("a token"), &fixture.ca(0));
    let status = await_three_voters(&client, BOOTSTRAP_TIMEOUT).await;
    let node = status.nodes.iter().find(|node| node.name == "n3").expect("a member").id;
    let renew = ["init", "--renew-grant", "--operator-key", &key];
    fixture.running[2] = None;
    client.remove_node(node, true).await.expect("a removal");
    let renewed = fixture.strongroom(0, &renew).await;
    assert!(renewed.status.success(), "{}", output_text(&renewed));

    for new_secret in ["a", "b"] {
        if new_secret == "a" {
            client.evict_lost(node, true).await.expect("an eviction");
        } else {
            let tokens = client.join_tokens().await.expect("a list");
            client.revoke_join_token(&tokens[0].id).await.expect("a revocation");
        }
        let status = client.cluster().await.expect("two are left");
        assert_eq!(status.installation.expect("it was auto-bootstrapped").grant, None);
        let refused = output_text(&fixture.strongroom(0, &renew).await);
        assert!(refused.contains("never admits a node again"), "{refused}");
        fs::write(fixture.folder.path().join("secret"), new_secret.repeat(32)).expect("written");
        for node in 0..2 {
            fixture.running[node] = None;
            fixture.start(node);
        }
        eventually("both are back", async || client.cluster().await.is_ok()).await;
        let renewed = fixture.strongroom(0, &renew).await;
        assert!(renewed.status.success(), "{}", output_text(&renewed));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replacement_with_another_secret_says_how_to_join() {
    let mut fixture = BootstrapFixture::new("");
    (0..3).for_each(|node| fixture.start(node));
    let init = fixture.strongroom(0, &["init", "--operator-key", "-"]).await;
    assert!(init.status.success(), "{}", output_text(&init));

    fixture.wipe(2);
    let new_secret = fixture.folder.path().join("new-secret");
    fs::write(&new_secret, "another one that has thirty-two characters\n").unwrap();
    fixture.edit_config(2, |text| text.replace("/secret'", "/new-secret'"));
    fixture.start(2);
    let reason =
        fixture.await_reason(2, "this node's bootstrap secret differs from that of n1, n2").await;
    assert!(reason.contains("copy a member's `secret_file`"), "{reason}");

    fs::copy(fixture.folder.path().join("secret"), new_secret).unwrap();
    eventually("n3 serves", async || {
        let health = fixture.strongroom(2, &["health", "--serving"]).await;
        assert!(
            !health.status.success() || health.stdout == b"serving\n",
            "{}",
            output_text(&health)
        );
        health.status.success()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_data_directory_may_be_longer_than_a_socket_address() {
    let folder = tempfile::tempdir().unwrap();
    let node = NodeFiles::create(&folder.path().join("long".repeat(50)), "n1", Hsm::Embedded)
        .serve()
        .await;
    for arguments in [&["init", "--operator-key", "-"][..], &["health"]] {
        let mut command = Command::new(binary());
        let output =
            run(command.args(arguments).env("STRONGROOM_CONFIG", &node.files.config)).await;
        assert!(output.status.success(), "{}", output_text(&output));
    }
}
