//! Starts the external servers that audit tests need: receivers of streamed audit records, and
//! witnesses that cosign the audit log.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use chaos_tests::dev_cluster::reserve_address;
use chaos_tests::requirements::tool;
use serde::Deserialize;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

pub(crate) const SECRET: &str = "Bearer 7f3c9a1e-only-the-receivers-know";

fn program(name: &str, folder: &Path) -> Command {
    let python = tool("STRONGROOM_TLOG_PYTHON");
    let mut command = Command::new(python.with_file_name(name));
    command.current_dir(folder).kill_on_drop(true);
    command
}

/// The listen addresses of the mock receivers in `tlog/receivers.py`.
#[derive(Deserialize)]
pub(crate) struct Receivers {
    pub(crate) http: String,
    pub(crate) https: String,
    pub(crate) syslog: String,
    pub(crate) syslog_tls: String,
    /// The verifier key of the mock transparency log witness.
    pub(crate) vkey: String,
}

impl Receivers {
    /// Starts the mock servers that receive audit records. They stop when the returned child
    /// process is dropped.
    pub(crate) async fn start(folder: &Path) -> (Self, Child) {
        fs::write(folder.join("secret"), format!("\u{feff}{SECRET}\r\n")).unwrap();
        let mut command = program("python", folder);
        command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tlog/receivers.py"));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap()).lines().next_line().await;
        (serde_json::from_str(&output.unwrap().expect("the receivers start")).unwrap(), child)
    }
}

/// Parses the complete JSON lines of a file that may still be growing or may not exist yet.
pub(crate) fn records(file: &Path) -> Vec<Value> {
    let text = fs::read_to_string(file).unwrap_or_default();
    text.split_inclusive('\n').filter(|line| line.ends_with('\n')).flat_map(str::parse).collect()
}

pub(crate) fn leaves(file: &Path) -> BTreeSet<u64> {
    records(file).iter().filter_map(|record| record["leaf"].as_u64()).collect()
}

/// An instance of `aics-witness`, a third-party transparency log witness.
pub(crate) struct Witness {
    pub(crate) address: String,
    pub(crate) vkey: String,
    folder: PathBuf,
}

impl Witness {
    pub(crate) async fn init(log: &wire::AuditStatus, folder: &Path) -> Self {
        let address = reserve_address().to_string();
        let mut witness = Self { address, vkey: String::new(), folder: folder.to_owned() };
        let output = witness
            .command(&["init", "--name", "aics.example", "--listen", &witness.address])
            .output()
            .await;
        witness.vkey = String::from_utf8(output.unwrap().stdout).unwrap().trim().into();
        let added = witness
            .command(&["add-log", "--origin", &log.origin, "--vkey", &log.log_key])
            .output()
            .await;
        assert!(added.unwrap().status.success());
        witness
    }

    pub(crate) fn serve(&self) -> Child {
        self.command(&["serve"]).stderr(Stdio::null()).spawn().unwrap()
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = program("aics-witness", &self.folder);
        command.args(arguments).args(["-c", "witness.json"]);
        command
    }
}
