//! Runs a Vault cluster for comparison, with Raft storage, TLS and a file audit device.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use chaos_tests::dev_cluster::reserve_address;
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::sleep;

use crate::access::string_field;
use crate::load::LoadTarget;
use crate::process::{ServerProcess, command_without_variables, write_self_signed_certificate};

const START_TIMEOUT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// An unsealed Vault cluster with the transit engine, killed on drop.
#[derive(Debug)]
pub struct VaultCluster {
    processes: Vec<ServerProcess>,
    /// The API address of each node. The first node is the active one.
    addresses: Vec<SocketAddr>,
    ca: String,
    root_token: String,
    // Declared last, so that the directory is deleted only after the processes have stopped.
    folder: TempDir,
}

impl VaultCluster {
    /// Starts the nodes, and waits until all of them are voters.
    pub async fn start(nodes: usize) -> Self {
        let folder = TempDir::with_prefix("strongroom-vault-").expect("a temporary folder");
        let ca = write_self_signed_certificate(folder.path());
        let addresses: Vec<_> = (0..nodes).map(|_| reserve_address()).collect();
        let processes =
            (0..nodes).map(|node| spawn(folder.path(), node, addresses[node])).collect();
        let mut vault = Self { processes, addresses, ca, root_token: String::new(), folder };

        let init = ["operator", "init", "-key-shares=1", "-key-threshold=1", "-format=json"];
        let secrets: Value = serde_json::from_str(&vault.run(0, &init).await).expect("JSON");
        vault.root_token = string_field(&secrets, "root_token");
        let unseal = ["operator", "unseal", secrets["unseal_keys_b64"][0].as_str().expect("a key")];
        vault.run(0, &unseal).await;
        vault.run(0, &["secrets", "enable", "transit"]).await;
        let active = format!("https://{}", vault.addresses[0]);
        let ca = format!("-leader-ca-cert={}", vault.ca);
        for node in 1..nodes {
            vault.run(node, &["operator", "raft", "join", &ca, &active]).await;
            vault.run(node, &unseal).await;
        }
        let deadline = Instant::now() + START_TIMEOUT;
        while vault.voters().await < nodes {
            assert!(Instant::now() < deadline, "Vault did not make its nodes voters");
            sleep(POLL_INTERVAL).await;
        }
        let audit_file = format!("file_path={}", vault.folder.path().join("audit.log").display());
        vault.run(0, &["audit", "enable", "file", &audit_file]).await;
        vault
    }

    /// Returns a load target that calls the active node with the root token.
    pub fn target(&self) -> LoadTarget {
        let processes = self.processes.iter().map(ServerProcess::id).collect();
        LoadTarget::new(vec![self.addresses[0]], processes, &self.root_token, &self.ca)
    }

    /// Mounts `pki` with a P-256 root and the role `web`. All else has Vault's defaults.
    pub async fn enable_pki(&self) {
        for command in [
            "secrets enable pki",
            "write pki/root/generate/internal common_name=Root key_type=ec ttl=768h",
            "write pki/roles/web allowed_domains=shop.example allow_subdomains=true key_type=ec",
        ] {
            self.run(0, &command.split(' ').collect::<Vec<_>>()).await;
        }
    }

    /// Whether the first node is still the active one, so that it has not forwarded its requests.
    pub async fn is_first_node_active(&self) -> bool {
        self.query(&["status"]).await["is_self"] == true
    }

    async fn voters(&self) -> usize {
        let peers = self.query(&["operator", "raft", "list-peers"]).await;
        let servers = peers["data"]["config"]["servers"].as_array().expect("a list of servers");
        servers.iter().filter(|server| server["voter"] == true).count()
    }

    async fn query(&self, command: &[&str]) -> Value {
        let output = self.run(0, &[command, &["-format=json"]].concat()).await;
        serde_json::from_str(&output).expect("JSON")
    }

    /// Returns the product's name and version, such as `Vault 1.21.0`.
    pub async fn name(&self) -> String {
        format!("Vault {}", string_field(&self.query(&["status"]).await, "version"))
    }

    /// Runs a `vault` command and returns its output. It is retried, because the server rejects
    /// requests while it starts and until it has elected itself.
    async fn run(&self, node: usize, arguments: &[&str]) -> String {
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            let mut client = command();
            client.args(arguments).env("VAULT_ADDR", format!("https://{}", self.addresses[node]));
            client.env("VAULT_CACERT", self.folder.path().join("tls.crt"));
            let output = client.env("VAULT_TOKEN", &self.root_token).output().expect("vault runs");
            if output.status.success() {
                return String::from_utf8_lossy(&output.stdout).into_owned();
            }
            assert!(
                Instant::now() < deadline,
                "`vault {}` failed: {}\nThe server's log:\n{}",
                arguments[..2].join(" "),
                String::from_utf8_lossy(&output.stderr),
                fs::read_to_string(self.folder.path().join(format!("n{node}.log")))
                    .unwrap_or_default()
            );
            sleep(POLL_INTERVAL).await;
        }
    }
}

fn spawn(folder: &Path, node: usize, address: SocketAddr) -> ServerProcess {
    let cluster_address = reserve_address();
    let config = format!(
        r#"api_addr = "https://{address}"
        cluster_addr = "https://{cluster_address}"
        disable_mlock = true
        storage "raft" {{ path = "n{node}" }}
        listener "tcp" {{
          address = "{address}"
          cluster_address = "{cluster_address}"
          tls_cert_file = "tls.crt"
          tls_key_file = "tls.key"
        }}"#
    );
    fs::create_dir(folder.join(format!("n{node}"))).expect("a folder");
    fs::write(folder.join(format!("n{node}.hcl")), config).expect("a file");
    let mut server = command();
    server.current_dir(folder).args(["server", &format!("-config=n{node}.hcl")]);
    ServerProcess::spawn(&mut server, &folder.join(format!("n{node}.log")))
}

/// Returns a command that runs `VAULT_BIN` if set, and otherwise `vault` from `PATH`.
fn command() -> Command {
    let program = std::env::var_os("VAULT_BIN").map_or_else(|| "vault".into(), PathBuf::from);
    command_without_variables(&program, "VAULT_")
}
