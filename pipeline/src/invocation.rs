//! What came with a request, and what goes back with its answer.

use std::net::IpAddr;

use model::{Attribution, Idempotency};
use model_types::{
    Action, Algorithm, Export, KeyName, Level, Lineage, Namespace, NodeId, OperationId, Purpose,
    Revision, Right, Roles, Scope,
};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tokio::time::Instant;

use crate::{Credential, Precondition, Trace};

/// What policies have to know of what is asked.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct About {
    pub place: Place,
    pub making: Option<(Algorithm, Purpose, Export)>,
    pub giving: Roles,
    /// No secret of its answer is in the clear.
    pub is_sealed: bool,
}

/// The resource of a request, in the namespace that it names.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub enum Place {
    /// Or the namespace, for a right that is asked of nothing wider.
    #[default]
    Cluster,
    Namespace,
    Key(KeyName),
    /// The cluster for those who may there, else the namespace.
    Widest,
}

impl From<Place> for About {
    fn from(place: Place) -> Self {
        Self { place, ..Self::default() }
    }
}

impl From<&Place> for About {
    fn from(place: &Place) -> Self {
        place.clone().into()
    }
}

impl From<&KeyName> for About {
    fn from(name: &KeyName) -> Self {
        Place::Key(name.clone()).into()
    }
}

impl About {
    pub fn key(&self) -> Option<&KeyName> {
        if let Place::Key(name) = &self.place { Some(name) } else { None }
    }

    #[must_use]
    pub fn sealed(self, is_sealed: bool) -> Self {
        Self { is_sealed, ..self }
    }
}

impl Place {
    /// The scope of which this right is asked.
    pub fn scope(&self, right: Right, namespace: &Namespace) -> Scope {
        let is_asked_of = |level| right.levels().contains(&level);
        match self {
            _ if right.is_of_cluster() => Scope::Cluster,
            Self::Key(name) if is_asked_of(Level::Key) => {
                Scope::Key(namespace.clone(), name.clone())
            }
            Self::Cluster | Self::Widest if is_asked_of(Level::Cluster) => Scope::Cluster,
            Self::Cluster | Self::Namespace | Self::Key(_) | Self::Widest => {
                Scope::Namespace(namespace.clone())
            }
        }
    }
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
    pub about: About,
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
    /// A trusted proxy told the source.
    pub is_forwarded: bool,
    /// The bytes that the caller signed, where its protocol has it sign.
    pub signed: Option<Vec<u8>>,
}

impl Invocation {
    /// What its right is asked of.
    pub fn scope(&self) -> Scope {
        let scope = |right| self.about.place.scope(right, &self.namespace);
        self.action.right().map_or(Scope::Cluster, scope)
    }

    pub(crate) fn attribution(&self, details: Vec<(String, String)>) -> Attribution {
        let Self { action, attempt, origin: Origin { edge, source, .. }, .. } = *self;
        let request_id = self.request_id.clone();
        Attribution { action, attempt, request_id, edge, source, details, basis: None }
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
