//! Makes the results of real SoftHSM tokens wrong, and checks that every acknowledged ciphertext
//! still decrypts on every node and after a restore with the recovery kit.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm, binary};
use chaos_tests::joining_node::{NodeFiles, output_text, run};
use chaos_tests::quirks::Quirks;
use client::Client;
use serde_json::{Value, json};
use tokio::process::Command;
use wire::{Bytes64, Decrypt, Encrypt, HsmState};

use crate::e2e::operations::join::{await_healthy, join_token};
use crate::e2e::support::audit::eventually_within;
use crate::e2e::support::keys::{create, import};
use crate::e2e::support::{figure, metric, size, until_status};

const WAIT_TIMEOUT: Duration = Duration::from_mins(2);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    Create,
    Import,
    Use,
    Join,
    RotateKek,
    CreateKit,
    Restore,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Token {
    Leader,
    /// Both followers, because either may be the one that checks a rewrap.
    Followers,
    /// The token of the node that joins or restores.
    New,
}

/// With `CHAOS_STRIDE=1`, every result of the history is wrong once. A larger stride takes a sample.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_wrong_result_of_softhsm_loses_a_key() {
    let stride = size("CHAOS_STRIDE", 41);
    let mut history = History::start().await;
    let mut functions = BTreeSet::new();
    for (step, token) in [
        (Step::RotateKek, Token::Leader),
        (Step::RotateKek, Token::Followers),
        (Step::CreateKit, Token::Leader),
        (Step::Join, Token::Leader),
        (Step::Join, Token::New),
        (Step::Restore, Token::New),
        (Step::Use, Token::Leader),
        (Step::Create, Token::Leader),
        (Step::Import, Token::Leader),
    ] {
        let mut count = 0;
        for number in (1..).step_by(stride) {
            println!("{step:?}: result {number} of {token:?} is wrong");
            let Some(function) = history.perform_with(step, token, number).await else { break };
            functions.insert(function);
            count += 1;
        }
        figure(&format!("wrong results of {token:?} in {step:?}"), count);
        assert!(count > 0);
    }
    figure("functions", format!("{functions:?}"));
    restart_each(&mut history.cluster).await;
    history.decrypt_on_every_node().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_that_is_always_wrong_in_a_rotation_loses_no_key() {
    let mut history = History::start().await;
    // One key in two has the stuck bit set already.
    for _ in 0..24 {
        history.perform(Step::Create).await;
    }
    for (quirk, node) in [("stuck-bit", 0), ("flip-decrypt", 1), ("flip-encrypt", 2)] {
        let cluster = &history.cluster;
        cluster.make_leader(node).await;
        let before = cluster.status().await.kek.epoch;
        // The new KEK is generated first, so that the fault meets the rewrap.
        history.cli(&["cluster", "settings", "--rewrap-rate", "10"]).await;
        history.cli(&["cluster", "rotate-kek"]).await;
        history.quirks[node].set(quirk);
        history.cli(&["cluster", "settings", "--rewrap-rate", "0"]).await;
        let id = cluster.nodes[node].id;
        until_status(cluster, "the others finish the rotation", WAIT_TIMEOUT, |status| {
            let faulty = status.nodes.iter().find(|seen| seen.id == id).unwrap();
            status.kek.epoch > before
                && status.kek.outgoing.iter().all(|epoch| epoch.versions == 0)
                && faulty.hsm.as_ref().is_some_and(|hsm| hsm.state == HsmState::Unhealthy)
                && faulty.warnings.concat().contains("wrong result")
        })
        .await;
        assert!(metric(cluster, node, "strongroom_hsm_mismatches_total").await > Some(0));
        let doctor = output_text(&cluster.run_cli(&["doctor", "-o", "json"]).await);
        assert!(doctor.contains("hsm_mismatch"), "{doctor}");
        history.encrypt(history.ciphertexts[0].0.clone()).await;

        history.quirks[node].set("");
        await_healthy(&history.cluster).await;
        history.decrypt_on_every_node().await;
        history.perform(Step::Restore).await;
    }
}

async fn restart_each(cluster: &mut DevCluster) {
    for node in 0..3 {
        cluster.kill(node);
        cluster.restart(node).await;
    }
    await_healthy(cluster).await;
}

struct History {
    cluster: DevCluster,
    client: Client,
    quirks: Vec<Quirks>,
    /// The folder with the shares of the registered kit, and the kit's id.
    kit: Option<(PathBuf, String)>,
    recipient: String,
    ciphertexts: Vec<(String, Bytes64)>,
    /// The node that the next join or restore uses.
    new_node: Option<NodeFiles>,
    names: usize,
}

impl History {
    async fn start() -> Self {
        let options = ClusterOptions { hsm: Hsm::SoftHsm, ..ClusterOptions::three_nodes() };
        let mut cluster = DevCluster::start(&options).await;
        let quirks = cluster.nodes.iter().map(|node| Quirks::install(&node.config)).collect();
        restart_each(&mut cluster).await;
        let mut history = Self {
            client: cluster.client(),
            cluster,
            quirks,
            kit: None,
            recipient: String::new(),
            ciphertexts: Vec::new(),
            new_node: None,
            names: 0,
        };
        history.recipient =
            history.cli(&["backup", "keygen", "--out", &history.path("identity")]).await;
        for step in [Step::CreateKit, Step::Create, Step::Import] {
            history.perform(step).await;
        }
        history
    }

    fn path(&self, name: &str) -> String {
        self.cluster.folder().join(name).to_str().unwrap().to_owned()
    }

    fn next_name(&mut self) -> String {
        self.names += 1;
        format!("n{}", self.names + 3)
    }

    fn operator_key(&self) -> &str {
        self.cluster.operator_key.to_str().unwrap()
    }

    async fn cli(&self, arguments: &[&str]) -> String {
        let output = self.cluster.run_cli(arguments).await;
        assert!(output.status.success(), "{arguments:?}: {}", output_text(&output));
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    fn node_files(&mut self, hsm: Hsm) -> NodeFiles {
        let name = self.next_name();
        NodeFiles::create(&self.cluster.folder().join(&name), &name, hsm)
    }

    /// Performs a step with one wrong result, and returns the function that had it. Returns `None`
    /// if the step has fewer results.
    async fn perform_with(&mut self, step: Step, token: Token, number: usize) -> Option<String> {
        let leader = self.cluster.leader().await;
        let mut tokens = self.quirks.clone();
        let of_leader = tokens.remove(leader);
        match token {
            Token::Leader => tokens = vec![of_leader],
            Token::Followers => {}
            Token::New => {
                let files = self.node_files(Hsm::SoftHsm);
                tokens = vec![Quirks::install(&self.new_node.insert(files).config)];
            }
        }
        for quirks in &tokens {
            quirks.set(&format!("wrong={number}"));
        }
        self.perform(step).await;
        let mut function = None;
        for quirks in &tokens {
            quirks.set("");
            function = quirks.take_wrong_result().or(function);
        }
        self.decrypt_on_every_node().await;
        if matches!(step, Step::RotateKek | Step::CreateKit | Step::Join) && token != Token::New {
            self.perform(Step::Restore).await;
        }
        function
    }

    async fn perform(&mut self, step: Step) {
        let name = self.next_name();
        match step {
            Step::Create => {
                // The key is never cached, so every use unwraps it.
                create(&self.client, json!({ "name": name, "protection": "hsm" })).await;
                self.encrypt(name).await;
            }
            Step::Import => {
                create(&self.client, json!({ "name": name, "origin": "external" })).await;
                import(&self.client, &name, &[7; 32], json!({})).await.unwrap();
                self.encrypt(name).await;
            }
            Step::Use => self.encrypt(self.ciphertexts[0].0.clone()).await,
            Step::RotateKek => drop(self.cli(&["cluster", "rotate-kek", "--wait"]).await),
            Step::CreateKit => self.replace_kit(&name).await,
            Step::Join => self.join_and_leave().await,
            Step::Restore => self.restore(&name).await,
        }
        if step != Step::Restore {
            await_healthy(&self.cluster).await;
        }
    }

    async fn encrypt(&mut self, key: String) {
        let item = Encrypt { plaintext: key.clone().into_bytes().into(), ..Encrypt::default() };
        let ciphertext = self.client.encrypt(&key, &item).await.unwrap().ciphertext;
        self.ciphertexts.push((key, ciphertext));
    }

    async fn decrypt_all(&self, client: &Client) {
        for (key, ciphertext) in &self.ciphertexts {
            let item = Decrypt { ciphertext: ciphertext.clone(), ..Decrypt::default() };
            let decrypted = client.decrypt(key, &item).await.unwrap();
            decrypted.plaintext.expose(|bytes| assert_eq!(bytes, key.as_bytes()));
        }
    }

    /// A node empties its key cache when it stops leading, so each node unwraps the keys again.
    async fn decrypt_on_every_node(&self) {
        let leader = self.cluster.leader().await;
        for offset in 1..=3 {
            self.cluster.make_leader((leader + offset) % 3).await;
            self.decrypt_all(&self.client).await;
        }
    }

    async fn replace_kit(&mut self, name: &str) {
        let folder = self.path(name);
        let create = ["recovery-kit", "create", "--shares", "2", "--threshold", "2", "-o", "json"];
        let own = ["--name", name, "--out", &folder, "--operator-key", self.operator_key()];
        self.cli(&[&create[..], &own].concat()).await;
        let kits = self.client.recovery_kits().await.unwrap();
        let id = kits.into_iter().find(|kit| kit.name == name).unwrap().id;
        let old = self.kit.replace((folder.into(), id));
        if let Some((_, old)) = old {
            await_healthy(&self.cluster).await;
            self.restore(&format!("{name}-backup")).await;
            self.cli(&["recovery-kit", "drop", &old, "--yes"]).await;
        }
    }

    async fn join_and_leave(&mut self) {
        let files = self.new_node.take().unwrap_or_else(|| self.node_files(Hsm::Embedded));
        let name = files.name.clone();
        let log = files.folder.join("server.log");
        let mut node = files.start();
        // A node whose token fails its tests at startup exits, and is started again.
        let has_stopped = || fs::read_to_string(&log).unwrap().contains("the server stops");
        let is_waiting = async || has_stopped() || node.phase().await == "uninitialised";
        eventually_within(WAIT_TIMEOUT, "the server has started", is_waiting).await;
        if has_stopped() {
            let files = node.files.clone();
            drop(node);
            node = files.serve().await;
        }
        let signed = ["--name", &name, "--auto-approve", "--operator-key", self.operator_key()];
        let joined = node.join(&self.cluster, &join_token(&self.cluster, &signed).await).await;
        assert!(joined.status.success(), "{}", output_text(&joined));
        until_status(&self.cluster, "four nodes hold the only KEK", WAIT_TIMEOUT, |status| {
            status.kek.copies == 4 && status.kek.outgoing.iter().all(|epoch| epoch.versions == 0)
        })
        .await;
        let transfer = ["cluster", "transfer-leader", "--to", &name];
        let leads = async || self.cluster.run_cli(&transfer).await.status.success();
        eventually_within(WAIT_TIMEOUT, "the new node leads", leads).await;
        self.decrypt_all(&self.client).await;
        self.cli(&["cluster", "transfer-leader", "--to", &self.cluster.nodes[0].name]).await;
        self.cli(&["cluster", "remove", &name, "--force", "--yes"]).await;
    }

    async fn restore(&mut self, name: &str) {
        let files = self.new_node.take().unwrap_or_else(|| self.node_files(Hsm::Embedded));
        let backup = self.path(&format!("{name}.age"));
        self.cli(&["backup", "--recipient", &self.recipient, "--out", &backup]).await;
        let shares = fs::read_dir(&self.kit.as_ref().unwrap().0).unwrap();
        let mut restore = Command::new(binary());
        restore.args(["restore", "--from", &backup, "--identity", &self.path("identity")]);
        restore.args(["--operator-key", self.operator_key(), "--config"]).arg(&files.config);
        restore.arg("--kit-share").args(shares.map(|share| share.unwrap().path()));
        let mut output = run(&mut restore).await;
        // A token that fails its tests at startup stops the command before it changes anything.
        if !output.status.success() {
            println!("repeating the restore: {}", output_text(&output));
            output = run(&mut restore).await;
        }
        assert!(output.status.success(), "{}", output_text(&output));
        let report: Value = serde_json::from_slice(&output.stdout).unwrap();
        let address = files.listen_addresses[0].to_string();
        let _node = files.start();
        let client = Client::builder([address]).token(report["token"].as_str().unwrap());
        let client = client.ca_file(&self.cluster.ca).unwrap().build().unwrap();
        let old_epoch = self.cluster.status().await.kek.epoch;
        let has_new_kek = async || {
            let kek = client.cluster().await.map(|status| status.kek);
            kek.is_ok_and(|kek| kek.epoch > old_epoch && kek.rewrapped == kek.total)
        };
        eventually_within(WAIT_TIMEOUT, "the restored node has a KEK of its own", has_new_kek)
            .await;
        self.decrypt_all(&client).await;
    }
}
