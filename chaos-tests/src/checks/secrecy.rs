//! P5: no plaintext key is on disk, in a log, snapshot or backup, or on the network between nodes.
//!
//! The check gives the cluster secrets that it knows (canaries), and then searches for them. As a
//! positive control, it must find the canary key's description, which is stored unencrypted.

pub(crate) mod arbiter;
mod requests;
pub mod scanner;

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use client::Client;

pub use self::requests::CanaryError;
use self::scanner::{Scanner, regular_files};
use super::{Check, CheckResult, Violation};
use crate::units::count;

const KEY_NAME: &str = "chaos-canary";
/// The name under which a scanner reports the positive control.
const CONTROL: &str = "control";
const PLAINTEXT: &str = "A client's plaintext";
const CHUNK_BYTES: usize = 64 << 10;

/// Known secrets, and the results of searching for them. Clones share the results.
#[derive(Clone, Debug)]
pub struct Canaries {
    material: [u8; 32],
    plaintext: [u8; 32],
    description: String,
    /// The first data key that the cluster generated. Each further one would slow the search.
    data_key: Arc<OnceLock<Vec<u8>>>,
    evidence: Arc<Mutex<Evidence>>,
}

#[derive(Debug, Default)]
struct Evidence {
    leaks: BTreeSet<String>,
    files: usize,
    traffic_bytes: usize,
    is_control_on_disk: bool,
    has_arbiter: bool,
    /// The first reason why the search was incomplete.
    gap: Option<String>,
}

impl Canaries {
    pub fn generate() -> Self {
        let [material, plaintext, description] = [[0; 32]; 3].map(|mut bytes| {
            aws_lc_rs::rand::fill(&mut bytes).expect("the operating system provides random bytes");
            bytes
        });
        let description = hex::encode(&description[..12]);
        Self {
            material,
            plaintext,
            description,
            data_key: Arc::default(),
            evidence: Arc::default(),
        }
    }

    /// Imports the canary key and uses it once.
    pub async fn import(&self, client: &Client) -> Result<(), CanaryError> {
        requests::import_key(client, KEY_NAME, &self.description, &self.material).await?;
        self.exercise(client).await;
        Ok(())
    }

    /// Uses the canary key, so that the current leader unwraps it. Requests are expected to fail
    /// during faults, so errors are ignored.
    pub async fn exercise(&self, client: &Client) {
        if let Some(data_key) = requests::use_key(client, KEY_NAME, &self.plaintext).await {
            self.data_key.get_or_init(|| data_key);
        }
    }

    /// Returns a function that searches one direction of one connection, chunk by chunk.
    pub fn stream_scanner(&self) -> impl FnMut(&[u8]) + Send + 'static + use<> {
        let canaries = self.clone();
        let mut scanner = Scanner::new(&self.secrets());
        move |chunk| {
            for secret in scanner.feed(chunk) {
                canaries.record_leak(secret, "the traffic between nodes");
            }
            canaries.evidence().traffic_bytes += chunk.len();
        }
    }

    /// Searches the files in a folder tree, and keeps the results for [`Self::check`]. It blocks.
    pub fn scan(&self, folder: &Path) {
        let files = match regular_files(folder) {
            Ok(files) => files,
            Err(error) => {
                return self.record_gap(format!("{} is unreadable: {error}", folder.display()));
            }
        };
        for path in files.iter().filter(|path| !is_disk_fault_file(path)) {
            let location = path.display().to_string();
            match File::open(path).and_then(|file| self.search(file, &location)) {
                Ok(has_control) => {
                    let mut evidence = self.evidence();
                    evidence.files += 1;
                    evidence.is_control_on_disk |= has_control;
                }
                // A running node may have deleted the file since it was listed.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => self.record_gap(format!("{location} is unreadable: {error}")),
            }
        }
    }

    /// Takes a snapshot and a backup, searches the backup and `folders`, and concludes.
    pub async fn check(&self, client: &Client, folders: &[&Path]) -> CheckResult {
        if self.data_key.get().is_none() {
            self.record_gap("the canary key was never used".into());
        }
        if let Err(error) = client.snapshot().await {
            self.record_gap(format!("the snapshot failed: {error}"));
        }
        let backup = requests::decrypted_backup(client).await.map_err(io::Error::other);
        match backup.and_then(|backup| self.search(backup, "a decrypted backup")) {
            Ok(true) => {}
            Ok(false) => self.record_gap("the canary key's record is not in the backup".into()),
            Err(error) => self.record_gap(format!("the backup failed: {error}")),
        }
        let scans = folders.iter().map(|folder| {
            let canaries = self.clone();
            let folder = folder.to_path_buf();
            tokio::task::spawn_blocking(move || canaries.scan(&folder))
        });
        if let Err(error) = futures_util::future::try_join_all(scans).await {
            self.record_gap(format!("the search failed: {error}"));
        }
        self.evidence().conclude()
    }

    /// Records the leaks in `source`, and returns whether it contains the positive control.
    fn search(&self, mut source: impl Read, location: &str) -> io::Result<bool> {
        let mut patterns = self.secrets();
        patterns.push((CONTROL.into(), self.description.clone().into_bytes()));
        let mut scanner = Scanner::new(&patterns);
        let mut chunk = vec![0; CHUNK_BYTES];
        let mut has_control = false;
        while let length @ 1.. = source.read(&mut chunk)? {
            for name in scanner.feed(&chunk[..length]) {
                match name {
                    CONTROL => has_control = true,
                    secret => self.record_leak(secret, location),
                }
            }
        }
        Ok(has_control)
    }

    fn secrets(&self) -> Vec<(String, Vec<u8>)> {
        let mut secrets = vec![
            ("An imported key's material".into(), self.material.to_vec()),
            (PLAINTEXT.into(), self.plaintext.to_vec()),
        ];
        secrets.extend(self.data_key.get().map(|key| ("A data key".into(), key.clone())));
        secrets
    }

    fn record_leak(&self, secret: &str, location: &str) {
        self.evidence().leaks.insert(format!("{secret} appears in {location}."));
    }

    fn record_gap(&self, reason: String) {
        self.evidence().gap.get_or_insert(reason);
    }

    fn evidence(&self) -> MutexGuard<'_, Evidence> {
        self.evidence.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Evidence {
    fn conclude(&self) -> CheckResult {
        let missed_control = (!self.is_control_on_disk)
            .then(|| "the search did not find the canary key's record in any file".to_owned());
        let summary = match self.gap.clone().or(missed_control) {
            Some(reason) if self.leaks.is_empty() => {
                return CheckResult::inconclusive(Check::Secrecy, reason);
            }
            Some(reason) => reason,
            None => format!(
                "searched {} files, a backup and {} KiB of traffic{}",
                count(self.files),
                count(self.traffic_bytes.div_ceil(1024)),
                if self.has_arbiter {
                    "; also the arbiter's memory and decrypted connections"
                } else {
                    ""
                }
            ),
        };
        CheckResult::new(
            Check::Secrecy,
            summary,
            self.leaks.iter().cloned().map(Violation::from).collect(),
        )
    }
}

/// Whether this is a file that fills a disk, or a disk image, which is searched where it is mounted.
fn is_disk_fault_file(path: &Path) -> bool {
    path.ends_with("ballast.log") || path.extension().is_some_and(|extension| extension == "img")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::Verdict;

    #[test]
    fn a_search_passes_only_with_the_control_and_without_gaps_or_leaks() {
        let canaries = Canaries::generate();
        let verdict_after = |name: &str, content: &[u8]| {
            let folder = tempfile::tempdir().unwrap();
            std::fs::create_dir(folder.path().join("n1")).unwrap();
            let content = [&vec![0; CHUNK_BYTES - 5], content].concat();
            std::fs::write(folder.path().join("n1").join(name), content).unwrap();
            canaries.scan(folder.path());
            canaries.evidence().conclude().verdict
        };
        assert_eq!(verdict_after("log", b"other"), Verdict::Inconclusive);
        assert_eq!(verdict_after("log", canaries.description.as_bytes()), Verdict::Passed);
        assert_eq!(verdict_after("disk.img", &canaries.material), Verdict::Passed);
        canaries.record_gap("no backup".into());
        assert_eq!(verdict_after("log", b"other"), Verdict::Inconclusive);
        assert_eq!(verdict_after("log", &canaries.material), Verdict::Violation);
    }

    #[test]
    fn a_leak_between_nodes_is_a_violation() {
        let canaries = Canaries::generate();
        canaries.plaintext.chunks(5).for_each(canaries.stream_scanner());
        assert_eq!(canaries.evidence().conclude().violation_count, 1);
    }
}
