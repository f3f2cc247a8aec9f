//! What came with a request, and what goes back with its answer.

use std::net::IpAddr;

use domain::{Attribution, Idempotency};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use terms::{Action, Lineage, Namespace, NodeId, OperationId, Revision};
use tokio::time::Instant;

use crate::{Precondition, Trace};

/// What the caller showed. Of a bearer token the state knows the digest alone.
#[derive(Clone, Debug, PartialEq)]
pub enum Credential {
    None,
    /// SHA-256 of the token's text.
    Bearer {
        digest: [u8; 32],
    },
    /// A client certificate, in DER, and those that follow it.
    Certificates {
        chain: Vec<Vec<u8>>,
    },
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct IdempotencyKey {
    pub key: String,
    /// A hash of the request.
    pub fingerprint: [u8; 32],
}

/// One request, apart from what it asks for.
#[derive(Clone, Debug)]
pub struct Invocation {
    pub action: Action,
    /// From 1, and one more after each attempt whose outcome the edge did not learn.
    pub attempt: u16,
    pub trace: Trace,
    pub credential: Credential,
    pub request_id: String,
    /// Made by the edge, and kept when the edge repeats the request at another leader: a change that
    /// is told twice happens once.
    pub operation: OperationId,
    pub namespace: Namespace,
    pub deadline: Instant,
    pub dry_run: bool,
    pub precondition: Precondition,
    pub idempotency: Option<IdempotencyKey>,
    /// Read from this node's own state, however old.
    pub stale: bool,
    pub origin: Origin,
}

/// Where a request comes from, as the node says that received it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Origin {
    pub edge: NodeId,
    pub source: Option<IpAddr>,
    /// The bytes that the caller signed, where its protocol has it sign.
    pub signed: Option<Vec<u8>>,
}

impl Invocation {
    pub(crate) fn attribution(&self, details: Vec<(String, String)>) -> Attribution {
        let Self { action, attempt, origin: Origin { edge, source, .. }, .. } = *self;
        Attribution { action, attempt, request_id: self.request_id.clone(), edge, source, details }
    }

    /// The fingerprint is keyed by the lineage: equal requests of two clusters do not show as equal.
    pub(crate) fn idempotency(&self, lineage: Lineage) -> Option<Idempotency> {
        self.idempotency.as_ref().map(|IdempotencyKey { key, fingerprint }| Idempotency {
            namespace: self.namespace.clone(),
            key: key.clone(),
            fingerprint: keyed(lineage, fingerprint),
        })
    }
}

/// Each part is hashed with its length before it. The state remembers the result.
fn keyed(lineage: Lineage, fingerprint: &[u8; 32]) -> [u8; 32] {
    let mut hash = Sha256::new();
    for part in [&lineage.0[..], fingerprint] {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    hash.finalize().into()
}

/// The answer to a change.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Changed<T> {
    pub value: T,
    pub revision: Option<Revision>,
    /// The answer is the memory of an earlier one under the same idempotency key.
    pub replayed: bool,
    pub index: u64,
}

impl<T> Changed<T> {
    pub fn map<U>(self, f: impl FnOnce(T) -> U) -> Changed<U> {
        let Self { value, revision, replayed, index } = self;
        Changed { value: f(value), revision, replayed, index }
    }

    pub fn try_map<U, E>(self, f: impl FnOnce(T) -> Result<U, E>) -> Result<Changed<U>, E> {
        let Self { value, revision, replayed, index } = self;
        Ok(Changed { value: f(value)?, revision, replayed, index })
    }
}

/// The answer to a read, and the log index it is true of.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Seen<T> {
    pub value: T,
    pub index: u64,
}

/// A part of a list, in order.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Page {
    pub size: usize,
    /// The last entry of the page before.
    pub after: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fingerprint_is_the_one_that_states_remember() {
        let (lineage, fingerprint) = (Lineage([7; 16]), [1; 32]);
        let expected = crypto::digest::sha256_parts(&[&lineage.0, &fingerprint]);
        assert_eq!(keyed(lineage, &fingerprint), expected);
    }
}
