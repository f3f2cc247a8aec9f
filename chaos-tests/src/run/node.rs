//! One node of the cluster under test: its process, its log and the controls for its faults.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, IsTerminal, Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::timeout;

use super::process::NodeProcess;
use super::{RunError, lock};
use crate::bad_disk::BadDisk;
use crate::dev_cluster::{NodeDescription, Signal, SoftHsm};
use crate::ext4::Ext4;
use crate::metrics;
use crate::quirks::Quirks;

const EXIT_TIMEOUT: Duration = Duration::from_secs(30);
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(2);

/// A node that keeps its name and addresses for the whole run, even if it is replaced.
pub(super) struct ManagedNode {
    pub(super) name: String,
    pub(super) address: String,
    pub(super) peer_address: String,
    pub(super) config: PathBuf,
    pub(super) data_dir: PathBuf,
    pub(super) softhsm: Option<SoftHsm>,
    pub(super) hsm_faults: Option<Quirks>,
    pub(super) disk_faults: BadDisk,
    pub(super) file_system: Option<Ext4>,
    /// The binary that the next start uses.
    pub(super) binary: Mutex<PathBuf>,
    pub(super) admin_address: String,
    clock_file: PathBuf,
    pub(super) log: PathBuf,
    process: NodeProcess,
}

impl ManagedNode {
    /// Takes over a stopped node, which has a `server.log`. The node logs to `log_folder`.
    pub(super) fn new(node: NodeDescription, binary: &Path, log_folder: &Path) -> io::Result<Self> {
        let folder = node.config.parent().expect("a configuration file has a folder");
        let clock_file = folder.join("clock-offset");
        let log = log_folder.join(format!("{}.log", node.name));
        fs::write(&clock_file, 0_i32.to_ne_bytes())?;
        fs::copy(folder.join("server.log"), &log)?;
        Ok(Self {
            hsm_faults: node.hsm.is_some().then(|| Quirks::install(&node.config)),
            disk_faults: BadDisk::new(folder)?,
            file_system: None,
            binary: Mutex::new(binary.to_owned()),
            process: NodeProcess::default(),
            name: node.name,
            address: node.address,
            peer_address: node.peer_address,
            admin_address: node.admin_address,
            config: node.config,
            data_dir: node.data_dir,
            softhsm: node.hsm,
            clock_file,
            log,
        })
    }

    /// Starts the server with the `preload` libraries, and returns its process id.
    pub(super) fn spawn(&self, preload: &OsString) -> Result<u32, RunError> {
        let mut command = Command::new(&*lock(&self.binary));
        command.arg("server").arg("--config").arg(&self.config);
        command.env("LD_PRELOAD", preload).env("CLOCK_OFFSET_FILE", &self.clock_file);
        command.envs([self.disk_faults.variable()]);
        // A debug build then lets P5 read its memory without root.
        command.env("CHAOS_DUMPABLE", "1");
        // Ctrl-C must not reach the nodes, because the tool still checks an interrupted run.
        if io::stdin().is_terminal() {
            command.process_group(0);
        }
        self.process.start(&mut command, &self.log)
    }

    /// Whether the process exists, even if it is paused.
    pub(super) fn is_running(&self) -> bool {
        self.process.is_running()
    }

    pub(super) fn process_id(&self) -> Option<u32> {
        self.process.id()
    }

    pub(super) fn signal(&self, kind: Signal) {
        self.process.signal(kind);
    }

    /// Sends a signal and waits until the process has exited.
    pub(super) async fn stop(&self, kind: Signal) -> Result<(), RunError> {
        self.signal(kind);
        self.process.await_exit(&self.name, EXIT_TIMEOUT).await
    }

    pub(super) fn set_clock_offset(&self, seconds: i32) -> io::Result<()> {
        // The node has mapped this file, so truncating it would crash the node.
        File::options().write(true).open(&self.clock_file)?.write_all_at(&seconds.to_ne_bytes(), 0)
    }

    /// Returns the value of a metric, or `None` if the node does not report it in time.
    pub(super) async fn counter(&self, name: &str) -> Option<u64> {
        let page = timeout(SCRAPE_TIMEOUT, metrics::scrape(&self.admin_address)).await.ok()??;
        metrics::value(&page, name)
    }

    pub(super) fn log_len(&self) -> u64 {
        fs::metadata(&self.log).map_or(0, |file| file.len())
    }

    /// Returns what the node has logged since its log had the length `offset`.
    pub(super) fn log_since(&self, offset: u64) -> io::Result<String> {
        let mut file = File::open(&self.log)?;
        let mut bytes = Vec::new();
        file.seek(SeekFrom::Start(offset))?;
        file.read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Returns the last line of the log, which holds the reason if the node has exited by itself.
    pub(super) fn last_log_line(&self) -> String {
        let tail = self.log_since(self.log_len().saturating_sub(4096)).unwrap_or_default();
        let line = tail.lines().next_back().unwrap_or_default();
        let event: serde_json::Value = serde_json::from_str(line).unwrap_or_default();
        event["why"].as_str().unwrap_or(line).to_owned()
    }
}

impl Drop for ManagedNode {
    fn drop(&mut self) {
        self.process.kill();
    }
}

/// Turns off two limits of `strongroom dev`. The workload sends revoked tokens, which would trigger
/// login throttling, and the audit check needs a log that was never pruned.
pub(super) fn adjust_config(path: &Path) -> io::Result<()> {
    let text = fs::read_to_string(path)?;
    let lines: Vec<_> = text.lines().filter(|line| !line.starts_with("size_max")).collect();
    fs::write(path, lines.join("\n") + "\n\n[access]\nfailures_max = 0\n")
}
