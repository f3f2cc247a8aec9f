//! Test nodes that have not joined a cluster yet, and helpers to run operator commands.
//!
//! All signing and admission goes through the real CLI, so its checks are never bypassed.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Output, Stdio};
use std::time::Duration;

use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};
use wire::NodeId;

use crate::dev_cluster::{
    DevCluster, Hsm, Node, NodeDescription, Signal, SoftHsm, binary, reserve_address, spawn,
};

const COMMAND_TIMEOUT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The configuration, paths and addresses of a node that a test sets up itself.
#[derive(Clone, Debug)]
pub struct NodeFiles {
    pub name: String,
    pub folder: PathBuf,
    pub config: PathBuf,
    pub data_dir: PathBuf,
    pub hsm: Option<SoftHsm>,
    /// The API, peer and admin listen addresses, in that order.
    pub listen_addresses: [SocketAddr; 3],
}

/// A server process started by a test, usually still waiting to join or bootstrap a cluster.
#[derive(Debug)]
pub struct JoiningNode {
    pub files: NodeFiles,
    child: Option<Child>,
}

impl NodeFiles {
    /// Creates a valid node configuration with its own HSM slot and PIN.
    pub fn create(folder: &Path, name: &str, hsm: Hsm) -> Self {
        Self::with_slot(folder, name, |pin| match hsm {
            Hsm::Embedded => {
                (format!("kind = 'embedded'\npath = '{}'\n", folder.join("token").display()), None)
            }
            Hsm::SoftHsm => {
                let token = make_token(folder, name, pin);
                let SoftHsm { module, token_label, softhsm2_conf, .. } = &token;
                let slot = format!(
                    "kind = 'pkcs11'\nmodule = '{}'\ntoken_label = '{token_label}'\n\
                     [hsm.environment]\nSOFTHSM2_CONF = '{}'\n",
                    module.display(),
                    softhsm2_conf.display()
                );
                (slot, Some(token))
            }
        })
    }

    /// Creates a node configuration with a custom HSM. `slot` initialises the HSM with the given
    /// PIN and returns the `[hsm]` settings.
    pub fn with_slot(
        folder: &Path,
        name: &str,
        slot: impl FnOnce(&str) -> (String, Option<SoftHsm>),
    ) -> Self {
        fs::create_dir_all(folder).expect("the directory is created");
        let pin_file = folder.join("pin");
        let data_dir = folder.join("data");
        let pin = format!("{:016x}", getrandom::u64().expect("randomness"));
        fs::write(&pin_file, &pin).expect("written");
        let (slot, hsm) = slot(&pin);
        let listens = std::array::from_fn(|_| reserve_address());
        let [api, peers, admin] = listens;
        let text = format!(
            "[node]\nname = '{name}'\ndata_dir = '{}'\n[api]\nlisten = '{api}'\n\
             [peers]\nlisten = '{peers}'\n[admin]\nlisten = '{admin}'\n\
             [hsm]\npin_file = '{}'\n{slot}",
            data_dir.display(),
            pin_file.display()
        );
        let config = folder.join("config.toml");
        fs::write(&config, text).expect("written");
        let name = name.to_owned();
        let folder = folder.to_owned();
        Self { name, folder, config, data_dir, hsm, listen_addresses: listens }
    }

    /// Starts the server.
    pub fn start(self) -> JoiningNode {
        let mut command = std::process::Command::new(binary());
        command.arg("server").arg("--config").arg(&self.config);
        let child = spawn(&mut command, &self.folder.join("server.log"));
        JoiningNode { files: self, child: Some(child) }
    }

    /// Starts the server and waits until it reports `uninitialised`, which means that it is running
    /// but belongs to no cluster yet.
    pub async fn serve(self) -> JoiningNode {
        let new_node = self.start();
        let deadline = Instant::now() + COMMAND_TIMEOUT;
        while new_node.phase().await != "uninitialised" {
            assert!(Instant::now() < deadline, "{} does not respond", new_node.files.name);
            sleep(POLL_INTERVAL).await;
        }
        new_node
    }
}

impl JoiningNode {
    /// Returns the node's lifecycle phase, such as `uninitialised`, as `strongroom health` prints
    /// it. Empty if the server does not respond.
    pub async fn phase(&self) -> String {
        let output = health(&self.files.config).await;
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    pub fn signal(&self, signal: Signal) {
        let child = self.child.as_ref().expect("the process runs");
        crate::dev_cluster::signal(child.id(), signal);
    }

    /// Runs `strongroom join` until the node has joined or been rejected.
    pub async fn join(&self, cluster: &DevCluster, token: &str) -> Output {
        run(&mut self.join_command(cluster.nodes.iter().map(|node| &*node.peer_address), token))
            .await
    }

    pub fn join_command<'a>(
        &self,
        peers: impl IntoIterator<Item = &'a str>,
        token: &str,
    ) -> Command {
        join_command(&self.files.config, peers, token)
    }

    /// Hands the joined node over to `cluster`, which can then kill and restart it like its other
    /// nodes.
    pub fn add_to_cluster(mut self, cluster: &mut DevCluster, id: NodeId) {
        let NodeFiles { name, config, data_dir, hsm, listen_addresses: listens, .. } =
            self.files.clone();
        let [address, peer_address, admin_address] = listens.map(|listen| listen.to_string());
        let child = self.child.take().expect("the process runs");
        let pid = child.id();
        let description = NodeDescription {
            aws_endpoint: None,
            kmip_address: None,
            vault_address: None,
            id,
            name,
            address,
            peer_address,
            admin_address,
            pid,
            config,
            data_dir,
            hsm,
        };
        cluster.nodes.push(Node::from_child(description, child));
    }
}

impl Drop for JoiningNode {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl DevCluster {
    /// Starts an unjoined node with the same kind of HSM as the cluster's nodes.
    pub async fn start_joining_node(&self, name: &str) -> JoiningNode {
        let hsm = if self.nodes[0].hsm.is_some() { Hsm::SoftHsm } else { Hsm::Embedded };
        NodeFiles::create(&self.folder().join("data").join(name), name, hsm).serve().await
    }

    /// Runs a `strongroom` command against the cluster, using its initial admin token.
    pub async fn run_cli(&self, arguments: &[&str]) -> Output {
        run(&mut self.cli_command(arguments)).await
    }

    /// Builds, without running it, a `strongroom` command that uses the cluster's initial admin
    /// token.
    pub fn cli_command(&self, arguments: &[&str]) -> Command {
        let addresses: Vec<_> = self.nodes.iter().map(|node| node.address.clone()).collect();
        let mut command = Command::new(binary());
        command.args(arguments).env("STRONGROOM_ADDR", addresses.join(","));
        command.env("STRONGROOM_TOKEN", &self.token).env("STRONGROOM_CACERT", &self.ca);
        command
    }
}

/// Runs `strongroom health` for the node with this configuration file.
pub async fn health(config: &Path) -> Output {
    run(Command::new(binary()).arg("health").arg("--config").arg(config)).await
}

/// Builds a `strongroom join` command for the node with this configuration file.
pub fn join_command<'a>(
    config: &Path,
    peers: impl IntoIterator<Item = &'a str>,
    token: &str,
) -> Command {
    let mut command = Command::new(binary());
    command.arg("join").arg("--config").arg(config).args(["--token", token]);
    for peer in peers {
        command.args(["--peer", peer]);
    }
    command
}

/// Runs a command to completion. Panics if it takes more than a minute.
pub async fn run(command: &mut Command) -> Output {
    run_within(COMMAND_TIMEOUT, command).await
}

/// Runs a command with a custom timeout, for work that grows with the cluster's data.
pub async fn run_within(limit: Duration, command: &mut Command) -> Output {
    command.stdin(Stdio::null()).kill_on_drop(true);
    let output = timeout(limit, command.output()).await;
    let output = output.unwrap_or_else(|_| panic!("{command:?} does not end within {limit:?}"));
    output.unwrap_or_else(|error| panic!("{command:?}: {error}"))
}

/// Returns a command's stdout followed by its stderr.
pub fn output_text(output: &Output) -> String {
    [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text)).concat()
}

impl SoftHsm {
    /// Simulates replacing a destroyed HSM: the new token has the same label and PIN, but no keys.
    pub fn destroy_and_renew(&self) {
        fs::remove_dir_all(&self.tokens_dir).expect("the token's files are there");
        fs::create_dir_all(&self.tokens_dir).expect("the directory is created");
        let pin = fs::read_to_string(&self.pin_file).expect("the PIN is in its file");
        initialise_token(&self.softhsm2_conf, &self.token_label, pin.trim());
    }
}

fn initialise_token(softhsm2_conf: &Path, label: &str, pin: &str) {
    let output = std::process::Command::new("softhsm2-util")
        .args(["--init-token", "--free", "--label", label, "--pin", pin, "--so-pin", pin])
        .env("SOFTHSM2_CONF", softhsm2_conf)
        .output()
        .expect("softhsm2-util is there");
    assert!(output.status.success(), "{}", output_text(&output));
}

fn make_token(folder: &Path, label: &str, pin: &str) -> SoftHsm {
    const MODULES: [&str; 4] = [
        "/usr/lib/softhsm/libsofthsm2.so",
        "/usr/lib/x86_64-linux-gnu/softhsm/libsofthsm2.so",
        "/usr/lib64/pkcs11/libsofthsm2.so",
        "/usr/local/lib/softhsm/libsofthsm2.so",
    ];
    let module = MODULES.iter().map(PathBuf::from).find(|module| module.is_file());
    let tokens_dir = folder.join("tokens");
    let softhsm2_conf = folder.join("softhsm2.conf");
    fs::create_dir_all(&tokens_dir).expect("the directory is created");
    let text = format!(
        "directories.tokendir = {}\nobjectstore.backend = file\nlog.level = ERROR\n",
        tokens_dir.display()
    );
    fs::write(&softhsm2_conf, text).expect("written");
    initialise_token(&softhsm2_conf, label, pin);
    SoftHsm {
        module: module.expect("SoftHSM 2 is installed"),
        token_label: label.to_owned(),
        pin_file: folder.join("pin"),
        softhsm2_conf,
        tokens_dir,
    }
}
