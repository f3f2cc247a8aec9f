//! The JSON form of an audit record, shared by the API and the audit sinks.

mod failed_keys;
mod partial;

use std::collections::BTreeMap;

use merkle_log::{AuditActor, Leaf, Outcome, ROLES};
use serde::{Deserialize, Serialize};

pub use self::failed_keys::FailedKeys;
use crate::{Bytes64, Time};

/// The media type of a stream of audit records, with one JSON object per line.
pub const JSON_LINES: &str = "application/jsonl";

/// One record of the audit log. All fields except `leaf` and `effective` are decoded from `bytes`.
///
/// A filter by key leaves the other keys of a batch out. Such a record has the detail `partial`, and
/// its outcome is that of the key's own items.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditEntry {
    /// The record's index in the audit log, as returned in the `X-Strongroom-Audit` header.
    pub leaf: u64,
    /// The encoded record that is hashed into the Merkle tree. It is empty if the record is `partial`.
    pub bytes: Bytes64,
    /// The operation id, which is the same for all attempts of one request.
    pub operation: String,
    pub attempt: u32,
    pub at: Time,
    pub index: u64,
    pub term: u64,
    /// How the request ended: `released`, `failed`, `denied`, `superseded`, `done`, `rejected`,
    /// `replayed` or `noted`.
    pub outcome: String,
    /// Equal to `outcome`, or `unknown` if a later record reports that the response was lost.
    pub effective: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    pub action: String,
    pub principal: String,
    pub roles: Vec<String>,
    pub namespace: String,
    pub keys: Vec<AuditKey>,
    pub rests_on: Vec<AuditAnchor>,
    pub policies: Vec<String>,
    pub request_id: String,
    /// The caller's IP address, or empty if there is none.
    pub source: String,
    /// The id of the node that received the request, or 0 if there is none.
    pub edge: u64,
    /// A keyed hash (tag) of the request's additional authenticated data, or `untagged`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aad: Option<String>,
    pub decided_at: Time,
    /// The index of the record of an earlier attempt of this request whose outcome was `released`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub again: Option<u64>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub details: BTreeMap<String, String>,
}

/// A key that an audit record refers to.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditKey {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The key's id, or empty if no key has the requested name.
    pub id: String,
    /// The key version, or 0 if the request did not involve a version.
    pub version: u32,
    pub items: u32,
    pub failed: u32,
}

/// A resource that the authorization decision depended on, and that was checked for changes at
/// commit time.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditAnchor {
    pub what: String,
    pub id: String,
    pub revision: u64,
}

impl AuditEntry {
    pub const UNKNOWN: &str = "unknown";

    /// Returns the node id in the detail `name`, if that detail refers to a node.
    pub fn node_in_detail(&self, name: &str) -> Option<u64> {
        self.details.get(name).filter(|_| matches!(name, "node" | "computed_by"))?.parse().ok()
    }

    /// Builds the entry for the audit leaf at `index`. `leaf` must be the decoded form of `bytes`.
    pub fn of(index: u64, bytes: &[u8], leaf: Leaf, is_response_lost: bool) -> Self {
        let header = leaf.stamp;
        let rests_on = read_set(&leaf);
        let non_empty = |text: String| Some(text).filter(|text| !text.is_empty());
        let roles = ROLES.iter().enumerate().filter(|(bit, _)| leaf.roles & (1 << bit) != 0);
        let lost = non_empty(leaf.lost.iter().map(u64::to_string).collect::<Vec<_>>().join(","));
        let is_unknown = is_response_lost && header.outcome == Outcome::Released;
        Self {
            leaf: index,
            bytes: Bytes64(bytes.to_vec()),
            operation: hex::encode(header.operation),
            attempt: header.attempt.into(),
            at: Time(header.at).min(Time::MAX),
            index: header.index,
            term: header.term,
            outcome: header.outcome.as_str().into(),
            effective: if is_unknown { Self::UNKNOWN } else { header.outcome.as_str() }.into(),
            reason: non_empty(leaf.reason),
            action: leaf.action,
            principal: leaf.who.to_string(),
            roles: roles.map(|(_, role)| (*role).to_owned()).collect(),
            namespace: leaf.namespace,
            keys: leaf.keys.iter().map(AuditKey::of).collect(),
            rests_on,
            policies: leaf.policies,
            request_id: leaf.request_id,
            source: leaf.source.map_or_default(|source| source.to_string()),
            edge: leaf.edge,
            aad: leaf.aad.map(|tag| tag.to_string()),
            decided_at: Time(header.at.saturating_sub(leaf.age)).min(Time::MAX),
            again: leaf.again,
            details: leaf
                .details
                .into_iter()
                .chain(lost.map(|lost| ("lost".into(), lost)))
                .collect(),
        }
    }
}

impl AuditKey {
    /// Returns every key that a record refers to. Those in its details have only a name or only an id.
    pub fn all_in(leaf: &Leaf) -> impl Iterator<Item = Self> {
        let details = leaf.details.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let listed = leaf.keys.iter().map(Self::of);
        let named = leaf.keys_in_details().map(Self::with_name);
        listed.chain(named).chain(FailedKeys::ids(details).map(Self::with_id))
    }

    fn of(key: &merkle_log::KeyUse) -> Self {
        Self {
            name: (!key.name.is_empty()).then(|| key.name.clone()),
            id: key.id.map_or_default(hex::encode),
            version: key.version,
            items: key.items.into(),
            failed: key.failed.into(),
        }
    }

    fn with_id(id: &str) -> Self {
        Self { name: None, id: id.into(), version: 0, items: 0, failed: 0 }
    }

    fn with_name(name: &str) -> Self {
        Self { name: Some(name.into()), ..Self::with_id("") }
    }
}

fn read_set(leaf: &Leaf) -> Vec<AuditAnchor> {
    let entry = |kind: &str, id, revision| AuditAnchor { what: kind.into(), id, revision };
    let mut all = Vec::new();
    for key in &leaf.keys {
        let id = hex::encode(key.id.unwrap_or_default());
        all.push(entry("key", id.clone(), key.revision));
        all.push(entry("version", format!("{id}/{}", key.version), key.version_revision));
    }
    all.retain(|entry| entry.revision > 0);
    if let AuditActor::Token(id) = leaf.who {
        all.push(entry("token", hex::encode(id), 0));
    }
    all.extend(leaf.rests_on.iter().map(|it| entry(&it.what, it.id.clone(), it.revision)));
    all
}
