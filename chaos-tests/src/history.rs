//! The history of client operations, each with its call time, return time and outcome.
//!
//! All clients run in one process and share a monotonic clock, so the order of non-overlapping
//! operations is exact.

mod edn;
mod json_lines;

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use serde::{Deserialize, Serialize};
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

pub use self::json_lines::{HistoryError, LineError};

/// A timestamp in nanoseconds since the test began recording operations.
pub type Nanos = u64;

/// One client request and its outcome. A retried request is one operation, which lasts from the call
/// of its first attempt to the return of its last.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields, expecting = "an operation as a JSON object")]
pub struct Operation {
    pub client: u32,
    /// The node that received the last attempt. It may have forwarded it to the leader.
    pub node: u32,
    /// The key's name. Empty for a revocation of access.
    pub key: String,
    pub action: Action,
    pub called: Nanos,
    pub returned: Nanos,
    pub outcome: Outcome,
    /// The audit log index from the `X-Strongroom-Audit` response header.
    #[serde(default)]
    pub receipt: Option<u64>,
    /// Whether the response repeats the result of an earlier attempt. The receipt is then later than
    /// the operation's effect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replayed: bool,
    /// How many times the client sent the request.
    #[serde(default = "one_attempt")]
    pub attempts: u32,
    /// The error code of the last attempt, if an earlier attempt left the outcome unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    /// The short-lived principal that sent this request, or whose access it revokes. `None` for the
    /// administrator's operations on keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub principal: Option<String>,
    /// Whether this is one of the reads that follow the end of all faults.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub final_read: bool,
}

impl Operation {
    /// An operation of the administrator that took one attempt. Its client and node have index 0.
    pub fn new(key: &str, action: Action, period: Range<Nanos>, outcome: Outcome) -> Self {
        Self {
            client: 0,
            node: 0,
            key: key.to_owned(),
            action,
            called: period.start,
            returned: period.end,
            outcome,
            receipt: None,
            replayed: false,
            attempts: 1,
            last_error: None,
            principal: None,
            final_read: false,
        }
    }

    /// Whether the cluster served the last attempt, even if the outcome of an earlier one is unknown.
    pub fn was_served(&self) -> bool {
        !self.outcome.is_failure() || self.last_error.as_deref().is_some_and(is_valid_rejection)
    }
}

/// Whether an error code is a correct response, given the key's state or the caller's access.
fn is_valid_rejection(code: &str) -> bool {
    matches!(
        code,
        "already_exists"
            | "not_found"
            | "wrong_state"
            | "cryptographic_failure"
            | "unauthenticated"
            | "forbidden"
    )
}

fn one_attempt() -> u32 {
    1
}

/// The operation that a client requested.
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
    /// Permanently revokes a principal's only token.
    RevokeToken,
    /// Permanently deletes a principal's only role binding.
    RevokeBinding,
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
    /// A key version was enabled or disabled, or access was revoked. The response does not include a
    /// key's state.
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
    /// Whether the action changes neither a key nor access.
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
            | Self::DisableVersion(_)
            | Self::RevokeToken
            | Self::RevokeBinding => false,
        }
    }

    /// Whether this is a cryptographic operation, which disabling the key must prevent.
    pub fn is_crypto_operation(self) -> bool {
        matches!(self, Self::Encrypt | Self::Decrypt(_))
    }

    /// Whether the action applies to a principal instead of a key.
    pub fn revokes_access(self) -> bool {
        matches!(self, Self::RevokeToken | Self::RevokeBinding)
    }
}

impl Outcome {
    pub fn is_ok(&self) -> bool {
        matches!(self, Self::Ok(_))
    }

    /// Whether the cluster failed to serve the request. A rejection because of the state of the key
    /// or the caller's access is a valid response, so it is not a failure.
    pub fn is_failure(&self) -> bool {
        match self {
            Self::Ok(_) => false,
            Self::Refused(code) => !is_valid_rejection(code),
            Self::Unknown => true,
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Create => f.write_str("create"),
            Self::Rotate => f.write_str("rotate"),
            Self::Enable => f.write_str("enable"),
            Self::Disable => f.write_str("disable"),
            Self::ScheduleDestruction => f.write_str("schedule destruction"),
            Self::CancelDestruction => f.write_str("cancel destruction"),
            Self::EnableVersion(version) => write!(f, "enable v{version}"),
            Self::DisableVersion(version) => write!(f, "disable v{version}"),
            Self::Encrypt => f.write_str("encrypt"),
            Self::Decrypt(version) => write!(f, "decrypt v{version}"),
            Self::Describe => f.write_str("describe"),
            Self::RevokeToken => f.write_str("revoke token"),
            Self::RevokeBinding => f.write_str("revoke binding"),
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ok(ObservedResponse::Key { phase, primary }) => {
                write!(f, "ok, {phase}, v{primary}")
            }
            Self::Ok(ObservedResponse::Done) => f.write_str("ok"),
            Self::Ok(ObservedResponse::Used { version }) => write!(f, "ok, v{version}"),
            Self::Ok(ObservedResponse::Wrong(detail)) => write!(f, "incorrect response: {detail}"),
            Self::Refused(code) => f.write_str(code),
            Self::Unknown => f.write_str("unknown"),
        }
    }
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Absent => "absent",
            Self::Enabled => "enabled",
            Self::Disabled => "disabled",
            Self::DestructionScheduled => "destruction scheduled",
            Self::Destroyed => "destroyed",
        })
    }
}

/// How many operations have returned so far.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct OperationCounts {
    pub total: usize,
    /// The operations for which [`Outcome::is_failure`] is true.
    pub failed: usize,
}

/// Records the requests and outcomes of all test clients in one shared history.
#[derive(Debug)]
pub struct Recorder {
    start: Instant,
    state: Mutex<RecorderState>,
}

#[derive(Debug, Default)]
struct RecorderState {
    history: History,
    counts: OperationCounts,
    in_flight: TaskTracker,
}

impl Default for Recorder {
    fn default() -> Self {
        Self { start: Instant::now(), state: Mutex::default() }
    }
}

impl Recorder {
    pub fn now(&self) -> Nanos {
        u64::try_from(self.start.elapsed().as_nanos()).expect("a run is shorter than 584 years")
    }

    /// Marks an operation as in flight until the returned token is dropped.
    pub fn track_operation(&self) -> TaskTrackerToken {
        self.state().in_flight.token()
    }

    /// Waits for the operations that are in flight now, but not for those that begin later.
    pub async fn await_current_operations(&self) {
        let current = std::mem::take(&mut self.state().in_flight);
        current.close();
        current.wait().await;
    }

    pub fn record(&self, operation: Operation) {
        let mut state = self.state();
        state.counts.total += 1;
        state.counts.failed += usize::from(operation.outcome.is_failure());
        state.history.0.push(operation);
    }

    pub fn counts(&self) -> OperationCounts {
        self.state().counts
    }

    /// Returns a copy of the history so far.
    pub fn history(&self) -> History {
        self.state().history.clone()
    }

    /// Removes and returns the history, which avoids copying millions of operations.
    pub fn take(&self) -> History {
        std::mem::take(&mut self.state().history)
    }

    fn state(&self) -> MutexGuard<'_, RecorderState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// All operations recorded during a test.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct History(pub Vec<Operation>);

impl History {
    /// Groups the operations by key, because linearizability can be checked for each key
    /// separately. Revocations of access belong to no key, and are left out.
    pub fn by_key(&self) -> BTreeMap<&str, Vec<&Operation>> {
        let mut keys: BTreeMap<&str, Vec<&Operation>> = BTreeMap::new();
        for operation in self.0.iter().filter(|it| !it.action.revokes_access()) {
            keys.entry(&operation.key).or_default().push(operation);
        }
        keys
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    #[test]
    fn only_operations_that_began_earlier_are_awaited() {
        let recorder = Recorder::default();
        let mut context = Context::from_waker(Waker::noop());
        let earlier = recorder.track_operation();
        let mut wait = pin!(recorder.await_current_operations());
        assert!(wait.as_mut().poll(&mut context).is_pending());
        let _later = recorder.track_operation();
        drop(earlier);
        assert!(wait.poll(&mut context).is_ready());
    }
}
