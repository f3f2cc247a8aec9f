//! The state machine's input and output types.

use model_types::{Namespace, OperationId, Time};
use serde::{Deserialize, Serialize};
use trust::{RecordDecodeError, decode, decode_first, encode};

use super::attribution::Attribution;
use super::change::Change;
use super::principal::Principal;
use super::receipt::Receipt;
use super::reject::Reject;
use crate::operations::ReadSet;

/// The payload of one Raft log entry: a change, who requested it, and when.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Command {
    /// The wall-clock time on the node that proposed this command.
    pub at: Time,
    /// Deduplicates retries: a repeated operation id returns the first result without applying the
    /// change again. If that result contained a secret, the retry gets [`Reject::AlreadyDone`].
    pub operation: OperationId,
    pub by: Principal,
    pub idempotency: Option<Idempotency>,
    pub change: Change,
    /// Request metadata for the audit log, encoded as trailing bytes after the command. Releases
    /// without an audit log reject trailing bytes, so this is set only once the cluster has
    /// upgraded and started its audit log.
    #[serde(skip)]
    pub attribution: Option<Box<Attribution>>,
}

impl Command {
    /// Returns the records that were read to authorize this command. They must be unchanged when it
    /// is applied.
    pub fn read_set(&self) -> Option<&ReadSet> {
        self.attribution.as_ref()?.basis.as_deref()
    }

    /// Encodes the command for the Raft log.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = encode(self);
        bytes.extend(self.attribution.iter().flat_map(encode));
        bytes
    }

    /// Decodes a command from the Raft log, including any request metadata that follows it.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, RecordDecodeError> {
        let (command, rest) = decode_first(bytes)?;
        let attribution = (!rest.is_empty()).then(|| decode(rest)).transpose();
        Ok(Self {
            attribution: attribution.map_err(|_| RecordDecodeError::Trailing(rest.len()))?,
            ..command
        })
    }
}

/// The caller's `Idempotency-Key` for a change.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Idempotency {
    pub namespace: Namespace,
    pub key: String,
    /// A keyed hash of the request. A different request with the same idempotency key is rejected.
    pub fingerprint: [u8; 32],
}

/// The result of a successful command, and whether it was replayed from an earlier request with the
/// same `Idempotency-Key`.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct CommandResponse {
    pub receipt: Receipt,
    pub replayed: bool,
}

/// The result of applying a command. A rejected command changes only the audit log.
pub type Outcome = Result<CommandResponse, Reject>;
