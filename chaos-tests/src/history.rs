//! The history of client operations, each with its call time, return time and outcome.
//!
//! All clients run in one process and share a monotonic clock, so the order of non-overlapping
//! operations is exact.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use serde::{Deserialize, Serialize};

/// A timestamp in nanoseconds since the test began recording operations.
pub type Nanos = u64;

/// One client request and its outcome.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Operation {
    pub client: u32,
    /// The node that received the request. It may have forwarded it to the leader.
    pub node: u32,
    pub key: String,
    pub action: Action,
    pub called: Nanos,
    pub returned: Nanos,
    pub outcome: Outcome,
    /// The audit log index from the `X-Strongroom-Audit` response header.
    #[serde(default)]
    pub receipt: Option<u64>,
}

/// The operation that a client requested on a key.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    Create,
    Rotate,
    Enable,
    Disable,
    ScheduleDestruction,
    CancelDestruction,
    EnableVersion(u32),
    DisableVersion(u32),
    Encrypt,
    /// Decrypts a ciphertext produced by the given key version.
    Decrypt(u32),
    Describe,
}

/// The result of an operation, as seen by the client.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Ok(ObservedResponse),
    /// The request failed with this API error code and had no effect.
    Refused(String),
    /// The operation may have taken effect, or may still do so.
    Unknown,
}

/// The content of a successful response.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ObservedResponse {
    /// The key's state, as returned by a describe or by a change to the key.
    Key { phase: Phase, primary: u32 },
    /// A key version was enabled or disabled. The response does not include the key's state.
    Done,
    /// An encrypt or decrypt succeeded with this key version. For a decrypt, the client has also
    /// checked that the plaintext is correct.
    Used { version: u32 },
    /// The server reported success but returned incorrect content. This always fails the
    /// linearizability check.
    Wrong(String),
}

/// The states of a key that a caller can tell apart.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    Absent,
    Enabled,
    Disabled,
    DestructionScheduled,
    Destroyed,
}

impl Action {
    /// Whether the action never changes the key.
    pub fn is_read(self) -> bool {
        match self {
            Self::Encrypt | Self::Decrypt(_) | Self::Describe => true,
            Self::Create
            | Self::Rotate
            | Self::Enable
            | Self::Disable
            | Self::ScheduleDestruction
            | Self::CancelDestruction
            | Self::EnableVersion(_)
            | Self::DisableVersion(_) => false,
        }
    }

    /// Whether this is a cryptographic operation, which disabling the key must prevent.
    pub fn is_crypto_operation(self) -> bool {
        matches!(self, Self::Encrypt | Self::Decrypt(_))
    }
}

/// Records the requests and outcomes of all test clients in one shared history.
#[derive(Debug)]
pub struct Recorder {
    start: Instant,
    operations: Mutex<Vec<Operation>>,
}

impl Default for Recorder {
    fn default() -> Self {
        Self { start: Instant::now(), operations: Mutex::default() }
    }
}

impl Recorder {
    pub fn now(&self) -> Nanos {
        u64::try_from(self.start.elapsed().as_nanos()).expect("a run is shorter than 584 years")
    }

    pub fn record(&self, operation: Operation) {
        self.operations.lock().unwrap_or_else(PoisonError::into_inner).push(operation);
    }

    pub fn history(&self) -> History {
        History(self.operations.lock().unwrap_or_else(PoisonError::into_inner).clone())
    }
}

/// All operations recorded during a test.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct History(pub Vec<Operation>);

impl History {
    /// Groups the operations by key, because linearizability can be checked for each key
    /// separately.
    pub fn by_key(&self) -> BTreeMap<&str, Vec<&Operation>> {
        let mut keys: BTreeMap<&str, Vec<&Operation>> = BTreeMap::new();
        for operation in &self.0 {
            keys.entry(&operation.key).or_default().push(operation);
        }
        keys
    }

    /// Writes the history to `path`, one JSON object per line.
    pub fn save(&self, path: &Path) -> io::Result<()> {
        let mut file = BufWriter::new(File::create(path)?);
        for operation in &self.0 {
            serde_json::to_writer(&mut file, operation)?;
            file.write_all(b"\n")?;
        }
        file.flush()
    }

    /// Reads a history written by [`History::save`].
    pub fn load(path: &Path) -> io::Result<Self> {
        BufReader::new(File::open(path)?)
            .lines()
            .map(|line| Ok(serde_json::from_str(&line?)?))
            .collect::<io::Result<_>>()
            .map(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_history_round_trips_through_a_file() {
        let outcomes = [
            Outcome::Ok(ObservedResponse::Key { phase: Phase::Enabled, primary: 1 }),
            Outcome::Ok(ObservedResponse::Used { version: 3 }),
            Outcome::Ok(ObservedResponse::Wrong("other bytes".into())),
            Outcome::Refused("wrong_state".into()),
            Outcome::Unknown,
        ];
        let history = History(
            (0..)
                .zip(outcomes)
                .map(|(n, outcome)| Operation {
                    client: 1,
                    node: 2,
                    key: "k".into(),
                    action: Action::Decrypt(3),
                    called: n,
                    returned: n + 5,
                    outcome,
                    receipt: Some(n),
                })
                .collect(),
        );
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        history.save(file.path()).expect("saved");
        assert_eq!(History::load(file.path()).expect("loaded"), history);
    }
}
