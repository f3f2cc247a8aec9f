//! The metadata that accompanies every request and response, whatever the operation.

pub(crate) mod approval;
pub(crate) mod precondition;
pub(crate) mod progress;
pub(crate) mod resolved_key;

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::{Attribution, Idempotency};
use model_types::{
    Action, Algorithm, AwsAction, AwsCaller, Export, KeyName, Label, Lineage, Namespace,
    NewKeyContext, NodeId, OperationId, Purpose, Revision, Right, Roles, Scope, ScopeLevel,
};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tokio::time::Instant;

use self::progress::Conflict;
use crate::{Credential, Error, Precondition, RequestProgress, ResolvedKey};

/// The attributes of a request that authorization depends on.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RequestAttributes {
    pub place: RequestTarget,
    /// The algorithm, purpose and export setting of the key that the request creates.
    pub making: Option<(Algorithm, Purpose, Export)>,
    /// The name and labels of that key. The service sets them before it authorizes the request.
    #[serde(skip)]
    pub new_key: Option<Box<NewKeyContext>>,
    /// The roles that the request grants.
    pub giving: Roles,
    /// Whether the response will be free of plaintext secrets, because the request asks for them to
    /// be encrypted to a recipient's public key or left out.
    pub is_sealed: bool,
    /// Whether the secret is left out, so that not even a recipient gets it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub omits_secret: bool,
    /// The call to AWS KMS that caused a request of an external key store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aws_caller: Option<Box<AwsCaller>>,
}

/// The resource that a request targets. The namespace is not stored here: it is always the one that
/// the request is addressed to.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub enum RequestTarget {
    /// The request targets the whole cluster. If its permission does not exist at cluster level, it
    /// targets the request's namespace instead.
    #[default]
    Cluster,
    Namespace,
    Key(KeyName),
    /// The request targets the whole cluster if the caller has the required permission
    /// cluster-wide, and otherwise only the request's namespace.
    Widest,
}

impl From<RequestTarget> for RequestAttributes {
    fn from(target: RequestTarget) -> Self {
        Self { place: target, ..Self::default() }
    }
}

impl From<&RequestTarget> for RequestAttributes {
    fn from(target: &RequestTarget) -> Self {
        target.clone().into()
    }
}

impl From<&KeyName> for RequestAttributes {
    fn from(name: &KeyName) -> Self {
        RequestTarget::Key(name.clone()).into()
    }
}

impl RequestAttributes {
    pub fn key(&self) -> Option<&KeyName> {
        if let RequestTarget::Key(name) = &self.place { Some(name) } else { None }
    }

    #[must_use]
    pub fn sealed(self, is_sealed: bool) -> Self {
        Self { is_sealed, ..self }
    }
}

impl RequestTarget {
    /// The scope in which the permission `right` is checked for this target.
    pub fn scope(&self, right: Right, namespace: &Namespace) -> Scope {
        let applies_at = |level| right.levels().contains(&level);
        match self {
            _ if right.is_cluster_scoped() => Scope::Cluster,
            Self::Key(name) if applies_at(ScopeLevel::Key) => {
                Scope::Key(namespace.clone(), name.clone())
            }
            Self::Cluster | Self::Widest if applies_at(ScopeLevel::Cluster) => Scope::Cluster,
            Self::Cluster | Self::Namespace | Self::Key(_) | Self::Widest => {
                Scope::Namespace(namespace.clone())
            }
        }
    }
}

/// A caller-chosen key that makes a repeated change return its first response.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct IdempotencyKey {
    pub key: String,
    /// A hash of the request, to detect that the key is reused for a different request.
    pub fingerprint: [u8; 32],
}

/// The context of one request: everything except the operation's own arguments.
#[derive(Clone, Debug)]
pub struct RequestContext {
    pub action: Action,
    pub attributes: RequestAttributes,
    /// The attempt number, starting at 1. The node that received the request increases it when it
    /// resends the request to a leader without knowing the previous attempt's outcome.
    pub attempt: u16,
    pub progress: RequestProgress,
    pub credential: Credential,
    pub request_id: String,
    /// A unique id that the receiving node assigns to the request. It stays the same across
    /// retries, so that a change sent to two successive leaders is applied only once.
    pub operation: OperationId,
    pub namespace: Namespace,
    pub deadline: Instant,
    pub dry_run: bool,
    pub precondition: Precondition,
    pub idempotency: Option<IdempotencyKey>,
    /// The caller accepts a possibly outdated read from this node's local state.
    pub stale: bool,
    pub origin: RequestOrigin,
}

/// Where a request came from, as reported by the node that received it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RequestOrigin {
    pub gateway_node: NodeId,
    pub source: Option<IpAddr>,
    /// The source address was reported by a trusted proxy.
    pub is_forwarded: bool,
    /// The HTTP request, if its action can need approval.
    pub original: Option<std::sync::Arc<approval::OriginalRequest>>,
    /// The reason that the caller gave for a change or an export.
    pub reason: Option<String>,
    pub hints: ProtocolHints,
}

/// What a protocol tells the leader about a request that it has translated. A leader of an earlier
/// release ignores this, so no access control may depend on it.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(default)]
pub struct ProtocolHints {
    /// The request is a dry run only because the protocol will reject it anyway. The audit log then
    /// records a denial as final, because no real request follows.
    pub is_permission_check: bool,
    /// The action of the AWS operation that the caller sent.
    pub aws_action: Option<AwsAction>,
    /// The id of the trace that the request belongs to, for its audit record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace_id: Option<[u8; 16]>,
    /// The span that forwards the request, if the receiving node has sampled it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent_span_id: Option<u64>,
    /// The keys whose names the request has. The leader rejects the request if one has changed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub resolved_keys: Vec<ResolvedKey>,
    /// The result depends on the key version, and the caller could have named one but did not.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub omits_version: bool,
}

impl RequestContext {
    /// The approval that the caller asked to execute.
    pub(crate) fn named_approval(&self) -> Option<model_types::ApprovalId> {
        self.origin.original.as_ref()?.approval
    }

    /// The AWS action to look up in the key's AWS policy, if several actions share the request's
    /// permission.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the permissions of all others have one")]
    pub(crate) fn aws_action(&self) -> Option<AwsAction> {
        match self.action {
            Action::MakeDataKey if self.attributes.omits_secret => {
                Some(AwsAction::GenerateDataKeyWithoutPlaintext)
            }
            Action::MakeDataKeyPair if self.attributes.omits_secret => {
                Some(AwsAction::GenerateDataKeyPairWithoutPlaintext)
            }
            Action::DeleteKeyMaterial => Some(AwsAction::DeleteImportedKeyMaterial),
            Action::ShowPolicyDocument => Some(AwsAction::GetKeyPolicy),
            Action::ShowKey => self.origin.hints.aws_action,
            _ => None,
        }
    }

    /// The scope in which this request's permission is checked.
    pub fn scope(&self) -> Scope {
        let scope = |right| self.attributes.place.scope(right, &self.namespace);
        match self.action.guarded_right() {
            Some(right) => scope(right),
            // An ACME account belongs to a CA's key.
            None if self.action.is_acme() => scope(Right::SignCertificate),
            None => Scope::Cluster,
        }
    }

    /// Lets policies read the name and labels of the key that this request creates.
    pub fn describe_new_key(&mut self, name: &str, labels: &BTreeMap<Label, Label>) {
        self.attributes.new_key = Some(Box::new(NewKeyContext::new(name, labels)));
    }

    /// Marks the request for a retry, because its change was built from outdated data such as an
    /// old KEK epoch. The request handler must fail with the returned error.
    #[must_use]
    pub fn stale_input(&mut self) -> Error {
        self.progress.conflict = Some(Conflict::StaleInput);
        Error::Superseded
    }

    /// Returns the revision that the state machine must find on the target resource in this
    /// attempt, to enforce the client's `If-Match` or `If-None-Match` condition.
    pub fn expected_revision(&self) -> Option<Revision> {
        self.progress.revision.or_else(|| self.precondition.first_guess())
    }

    /// Returns the error for a resource that did not have the expected revision. An `If-Match`
    /// condition can accept several revisions; if it also accepts `current`, the request is marked
    /// for a retry that expects that one.
    #[must_use]
    pub fn revision_mismatch(&mut self, current: Revision) -> Error {
        if !self.precondition.holds_for(current) {
            return Error::RevisionMismatch;
        }
        self.progress.revision = Some(current);
        self.stale_input()
    }

    /// Returns the error for a change that the state machine rejected. Marks the request for a retry
    /// if the cause was only a concurrent key rotation, a concurrent KEK rotation, or an update after
    /// which the caller's `If-Match` condition still holds.
    #[must_use]
    pub fn handle_rejection(&mut self, reject: model::Reject) -> Error {
        if let model::Reject::RevisionMismatch { current } = reject {
            self.revision_mismatch(current)
        } else if matches!(
            reject,
            model::Reject::StaleEpoch { .. } | model::Reject::StaleVersion { .. }
        ) {
            self.stale_input()
        } else {
            reject.into()
        }
    }

    /// Calls `f` with shared access to the request and mutable access to its `progress` field,
    /// which is moved out for the duration of the call.
    pub(crate) fn with_progress<T>(
        &mut self,
        f: impl FnOnce(&Self, &mut RequestProgress) -> T,
    ) -> T {
        let mut progress = std::mem::take(&mut self.progress);
        let result = f(self, &mut progress);
        self.progress = progress;
        result
    }

    pub(crate) fn attribution(&self, mut details: Vec<(String, String)>) -> Attribution {
        details.extend(self.progress.approval.audit_details.iter().cloned());
        details.extend_from_slice(&self.progress.audit_details);
        details.extend(self.progress.is_forced.then(|| ("force".into(), "true".into())));
        for (name, value) in self.attributes.aws_caller.iter().flat_map(|caller| caller.fields()) {
            details.extend((!value.is_empty()).then(|| (["aws_", name].concat(), value.into())));
        }
        details.extend(self.origin.reason.iter().map(|it| ("reason".into(), it.clone())));
        if let Some(id) = &self.origin.hints.trace_id {
            details.push(("trace_id".into(), id_to_hex(id)));
        }
        let Self {
            action, attempt, origin: RequestOrigin { gateway_node: edge, source, .. }, ..
        } = *self;
        let request_id = self.request_id.clone();
        Attribution { action, attempt, request_id, edge, source, details, basis: None }
    }

    /// Returns the client's idempotency key and a hash of the request, for storing with the change.
    /// The hash is salted with `lineage`, an id that the cluster keeps across restores, so that
    /// identical requests to unrelated clusters cannot be correlated.
    pub(crate) fn idempotency(&self, lineage: Lineage) -> Option<Idempotency> {
        self.idempotency.as_ref().map(|IdempotencyKey { key, fingerprint }| Idempotency {
            namespace: self.namespace.clone(),
            key: key.clone(),
            fingerprint: salted_fingerprint(lineage, fingerprint),
        })
    }
}

/// Writes a request id or trace id, in a fraction of the instructions that `hex::encode` takes.
pub fn id_to_hex(id: &[u8; 16]) -> String {
    let digit = |nibble: u8| nibble + if nibble < 10 { b'0' } else { b'a' - 10 };
    let digits = id.map(|byte| [digit(byte >> 4), digit(byte & 0xf)]);
    str::from_utf8(digits.as_flattened()).expect("the digits are ASCII").to_owned()
}

/// Salts a request's hash (`fingerprint`) with `lineage`, an id that the cluster keeps across
/// restores. The result is stored with idempotency keys and compared on retries, so the computation
/// must never change.
fn salted_fingerprint(lineage: Lineage, fingerprint: &[u8; 32]) -> [u8; 32] {
    let mut hash = Sha256::new();
    for part in [&lineage.0[..], fingerprint] {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    hash.finalize().into()
}

/// The response to a committed change, with the Raft log index at which it was applied.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ChangeResponse<T> {
    pub value: T,
    pub revision: Option<Revision>,
    /// This is the stored response of an earlier request with the same idempotency key.
    pub replayed: bool,
    pub index: u64,
}

impl<T> ChangeResponse<T> {
    pub fn map<U>(self, f: impl FnOnce(T) -> U) -> ChangeResponse<U> {
        let Self { value, revision, replayed, index } = self;
        ChangeResponse { value: f(value), revision, replayed, index }
    }

    pub fn try_map<U, E>(self, f: impl FnOnce(T) -> Result<U, E>) -> Result<ChangeResponse<U>, E> {
        let Self { value, revision, replayed, index } = self;
        Ok(ChangeResponse { value: f(value)?, revision, replayed, index })
    }
}

/// The response to a read, with the Raft log index of the state that was read.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ReadResponse<T> {
    pub value: T,
    pub index: u64,
}

/// Selects one page of an ordered list.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Page {
    pub size: usize,
    /// The last entry of the previous page, or `None` for the first page.
    pub after: Option<String>,
}

/// Truncates the results to one page. Returns a cursor for the next page if there were more
/// results.
pub fn paginate<T>(
    mut items: Vec<T>,
    page: &Page,
    cursor: impl Fn(&T) -> String,
) -> (Vec<T>, Option<String>) {
    let has_more = items.len() > page.size;
    items.truncate(page.size);
    let next = items.last().filter(|_| has_more).map(cursor);
    (items, next)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_written_in_lowercase_hexadecimal() {
        for byte in 0..=u8::MAX {
            let id = u128::from(byte).to_be_bytes();
            assert_eq!(id_to_hex(&id), hex::encode(id));
        }
    }

    #[test]
    fn the_fingerprint_matches_the_stored_format() {
        let lineage = Lineage([7; 16]);
        let fingerprint = [1; 32];
        let expected = crypto::digest::sha256_parts(&[&lineage.0, &fingerprint]);
        assert_eq!(salted_fingerprint(lineage, &fingerprint), expected);
    }
}
