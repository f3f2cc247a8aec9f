//! A leaf of the audit log, as people and programs read it.

use std::collections::BTreeMap;

use merkle_log::{Leaf, Outcome, ROLES, Who};
use serde::{Deserialize, Serialize};

use crate::{Bytes64, Time};

/// One record of the audit log. All fields but `leaf` and `effective` follow from `bytes`.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditEntry {
    /// Its index: what `X-Strongroom-Audit` says.
    pub leaf: u64,
    /// What is hashed.
    pub bytes: Bytes64,
    /// The same for all attempts of one request.
    pub operation: String,
    pub attempt: u32,
    pub at: Time,
    pub index: u64,
    pub term: u64,
    /// `released`, `failed`, `denied`, `superseded`, `done`, `rejected`, `replayed` or `noted`.
    pub outcome: String,
    /// `unknown` if a later leaf says that the answer was lost; else as `outcome`.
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
    /// The address of the caller; empty where there is none.
    pub source: String,
    /// The node that received the request; 0 where there is none.
    pub edge: u64,
    /// A tag, or `untagged`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aad: Option<String>,
    pub decided_at: Time,
    /// The `released` leaf of an earlier attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub again: Option<u64>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub details: BTreeMap<String, String>,
}

/// A key that a record is about.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditKey {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Empty where no key has the name.
    pub id: String,
    /// 0 where no version was looked at.
    pub version: u32,
    pub items: u32,
    pub failed: u32,
}

/// Something that a decision rested on, and that was compared at its commit.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditAnchor {
    pub what: String,
    pub id: String,
    pub revision: u64,
}

/// A page of records. It may be empty and have a token.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditEntries {
    pub entries: Vec<AuditEntry>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}

impl AuditEntry {
    pub const UNKNOWN: &str = "unknown";

    /// `leaf` is what `bytes` say.
    pub fn of(index: u64, bytes: &[u8], leaf: Leaf, is_renounced: bool) -> Self {
        let (stamp, rests_on) = (leaf.stamp, anchors(&leaf));
        let given = |text: String| Some(text).filter(|text| !text.is_empty());
        let key = |key: merkle_log::KeyUse| AuditKey {
            name: given(key.name),
            id: key.id.map(hex::encode).unwrap_or_default(),
            version: key.version,
            items: key.items.into(),
            failed: key.failed.into(),
        };
        let roles = ROLES.iter().enumerate().filter(|(bit, _)| leaf.roles & (1 << bit) != 0);
        let lost = given(leaf.lost.iter().map(u64::to_string).collect::<Vec<_>>().join(","));
        let is_unknown = is_renounced && stamp.outcome == Outcome::Released;
        Self {
            leaf: index,
            bytes: Bytes64(bytes.to_vec()),
            operation: hex::encode(stamp.operation),
            attempt: stamp.attempt.into(),
            at: Time(stamp.at).min(Time::MAX),
            index: stamp.index,
            term: stamp.term,
            outcome: stamp.outcome.as_str().into(),
            effective: if is_unknown { Self::UNKNOWN } else { stamp.outcome.as_str() }.into(),
            reason: given(leaf.reason),
            action: leaf.action,
            principal: leaf.who.to_string(),
            roles: roles.map(|(_, role)| (*role).to_owned()).collect(),
            namespace: leaf.namespace,
            keys: leaf.keys.into_iter().map(key).collect(),
            rests_on,
            policies: leaf.policies,
            request_id: leaf.request_id,
            source: leaf.source.map(|source| source.to_string()).unwrap_or_default(),
            edge: leaf.edge,
            aad: leaf.aad.map(|tag| tag.to_string()),
            decided_at: Time(stamp.at.saturating_sub(leaf.age)).min(Time::MAX),
            again: leaf.again,
            details: leaf
                .details
                .into_iter()
                .chain(lost.map(|lost| ("lost".into(), lost)))
                .collect(),
        }
    }
}

fn anchors(leaf: &Leaf) -> Vec<AuditAnchor> {
    let anchor = |what: &str, id, revision| AuditAnchor { what: what.into(), id, revision };
    let mut all = Vec::new();
    for key in &leaf.keys {
        let id = hex::encode(key.id.unwrap_or_default());
        all.push(anchor("key", id.clone(), key.revision));
        all.push(anchor("version", format!("{id}/{}", key.version), key.version_revision));
    }
    all.retain(|anchor| anchor.revision > 0);
    if let Who::Token(id) = leaf.who {
        all.push(anchor("token", hex::encode(id), 0));
    }
    all.extend(leaf.rests_on.iter().map(|it| anchor(&it.what, it.id.clone(), it.revision)));
    all
}
