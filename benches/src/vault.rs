//! Runs one Vault server for comparison, with Raft storage, TLS and a file audit device.
//!
//! Vault's standby nodes take no part in an encryption, so one node is its best case.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use chaos_tests::dev_cluster::reserve_address;
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::sleep;

use crate::load::LoadTarget;
use crate::process::{ServerProcess, command_without_variables, write_self_signed_certificate};

const START_TIMEOUT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// An unsealed Vault server with the transit engine, killed on drop.
#[derive(Debug)]
pub struct VaultServer {
    process: ServerProcess,
    address: SocketAddr,
    ca: String,
    root_token: String,
    // Declared last, so that the directory is deleted only after the process has stopped.
    folder: TempDir,
}

impl VaultServer {
    /// Starts the server, and creates an AES-256-GCM transit key called `key`.
    pub async fn start(key: &str) -> Self {
        let folder = TempDir::with_prefix("strongroom-vault-").expect("a temporary folder");
        let ca = write_self_signed_certificate(folder.path());
        let (address, cluster_address) = (reserve_address(), reserve_address());
        let config = format!(
            r#"api_addr = "https://{address}"
            cluster_addr = "https://{cluster_address}"
            disable_mlock = true
            storage "raft" {{ path = "." }}
            listener "tcp" {{
              address = "{address}"
              cluster_address = "{cluster_address}"
              tls_cert_file = "tls.crt"
              tls_key_file = "tls.key"
            }}"#
        );
        fs::write(folder.path().join("vault.hcl"), config).expect("a file");
        let mut server = command();
        server.current_dir(folder.path()).args(["server", "-config=vault.hcl"]);
        let process = ServerProcess::spawn(&mut server, &folder.path().join("vault.log"));
        let mut vault = Self { process, address, ca, root_token: String::new(), folder };

        let init = ["operator", "init", "-key-shares=1", "-key-threshold=1", "-format=json"];
        let secrets: Value = serde_json::from_str(&vault.run(&init).await).expect("JSON");
        let text = |value: &Value| value.as_str().expect("a string").to_owned();
        vault.root_token = text(&secrets["root_token"]);
        vault.run(&["operator", "unseal", &text(&secrets["unseal_keys_b64"][0])]).await;
        vault.run(&["secrets", "enable", "transit"]).await;
        let audit_file = format!("file_path={}", vault.folder.path().join("audit.log").display());
        vault.run(&["audit", "enable", "file", &audit_file]).await;
        vault.run(&["write", "-force", &format!("transit/keys/{key}")]).await;
        vault
    }

    /// Returns a load target that uses the root token.
    pub fn target(&self) -> LoadTarget {
        LoadTarget::new(vec![self.address], vec![self.process.id()], &self.root_token, &self.ca)
    }

    /// Returns the product's name and version, such as `Vault 1.21.0`.
    pub async fn name(&self) -> String {
        let status = self.run(&["status", "-format=json"]).await;
        let status: Value = serde_json::from_str(&status).expect("JSON");
        format!("Vault {}", status["version"].as_str().expect("the status has a version"))
    }

    /// Runs a `vault` command and returns its output. It is retried, because the server rejects
    /// requests while it starts and until it has elected itself.
    async fn run(&self, arguments: &[&str]) -> String {
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            let mut client = command();
            client.args(arguments).env("VAULT_ADDR", format!("https://{}", self.address));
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
                fs::read_to_string(self.folder.path().join("vault.log")).unwrap_or_default()
            );
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns a command that runs `VAULT_BIN` if set, and otherwise `vault` from `PATH`.
fn command() -> Command {
    let program = std::env::var_os("VAULT_BIN").map_or_else(|| "vault".into(), PathBuf::from);
    command_without_variables(&program, "VAULT_")
}
