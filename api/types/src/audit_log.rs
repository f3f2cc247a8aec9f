//! `/v1/audit`: the state of the audit log, proofs, tags, and who signs it.

use model_types::Retention;
use serde::{Deserialize, Serialize};

use crate::{Bytes64, Patch, SinkProgress, Span, SpanError, Time, Witness};

/// The audit log, and who has a copy of it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditStatus {
    pub origin: String,
    pub size: u64,
    /// Leaves below this are pruned.
    pub minimum: u64,
    pub checkpoint_size: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkpoint_at: Option<Time>,
    /// Verifies checkpoints (c2sp.org/signed-note). Empty until a slot has made it.
    pub log_key: String,
    /// `ok`, `degraded`, or `failing` while uses are refused.
    pub state: String,
    /// Why it is not `ok`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Nodes that answer and have all leaves.
    pub copies: u64,
    pub nodes: Vec<AuditCopy>,
    pub witnesses: Vec<Witness>,
    pub sinks: Vec<SinkProgress>,
}

/// Gives up the oldest leaves.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct PruneAudit {
    /// The first leaf that stays.
    pub before: u64,
    /// Of the export that has them, in hexadecimal. It is recorded, not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archived_sha256: Option<String>,
    /// For leaves younger than 90 days: what the operators signed. `strongroom audit prune` makes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub statement: Option<Bytes64>,
    /// Their Ed25519 signatures, 64 bytes each, one after another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signatures: Option<Bytes64>,
}

/// The log after a prune.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditPruned {
    /// Leaves below this are pruned.
    pub minimum: u64,
}

/// The copy of the audit log on a node, as the leader last heard.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeAudit {
    pub complete: bool,
    /// The oldest leaf that it should have.
    pub from: u64,
    pub missing: Vec<AuditRange>,
}

/// What one node has of the audit log.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditCopy {
    pub id: u64,
    /// False, with nothing `missing`, if the node does not answer.
    pub complete: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<AuditRange>,
}

/// The leaves from `from` up to, and without, `to`.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditRange {
    pub from: u64,
    pub to: u64,
}

impl From<&std::ops::Range<u64>> for AuditRange {
    fn from(leaves: &std::ops::Range<u64>) -> Self {
        Self { from: leaves.start, to: leaves.end }
    }
}

/// Proves that the tree of size `to` begins with that of size `from` (RFC 6962).
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditConsistency {
    pub from: u64,
    pub to: u64,
    pub hashes: Vec<Bytes64>,
}

/// A text whose tag is wanted.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct AuditText {
    pub text: String,
}

/// What a text looks like in records.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditTags {
    pub tags: Vec<String>,
}

/// What leads from the operators' keys to the members' signatures under checkpoints.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditSigners {
    pub members: Vec<SignedStatement>,
    /// The changes of the operators, from the first on.
    pub operators: Vec<SignedStatement>,
}

/// A statement of operators.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SignedStatement {
    pub statement: Bytes64,
    /// Each is a public key of 32 bytes, and its signature.
    pub signed_by: Vec<Bytes64>,
}

/// The settings of the audit log. An absent field keeps its value, `null` restores the default.
#[derive(Default, Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct AuditSettingsPatch {
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<AuditReads>))]
    pub reads: Patch<AuditReads>,
    /// To shorten it takes `statement` and `signatures`.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub retention: Patch<AuditRetention>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Span>))]
    pub checkpoint_interval: Patch<Span>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Span>))]
    pub cosign_interval: Patch<Span>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u32>))]
    pub witnesses_required: Patch<u32>,
}

/// The settings of the audit log.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditSettings {
    pub reads: AuditReads,
    /// `disk`: while there is room; a duration: at most so long; `forever`: a full disk stops uses.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub retention: AuditRetention,
    pub checkpoint_interval: Span,
    pub cosign_interval: Span,
    /// The log is `degraded` when fewer witnesses have followed it in the last hour.
    pub witnesses_required: u32,
}

model_types::words! {
    /// Whether each read gets a leaf, or one leaf a minute counts them.
    AuditReads {
        Noted = "noted",
        Counted = "counted",
    }
}

#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(try_from = "String", into = "String")]
pub struct AuditRetention(pub Retention);

impl TryFrom<String> for AuditRetention {
    type Error = SpanError;

    fn try_from(text: String) -> Result<Self, SpanError> {
        Ok(Self(match text.as_str() {
            "disk" => Retention::Disk,
            "forever" => Retention::Forever,
            span => Retention::For(model_types::Span(span.parse::<Span>()?.0)),
        }))
    }
}

impl From<AuditRetention> for String {
    fn from(AuditRetention(retention): AuditRetention) -> Self {
        match retention {
            Retention::Disk => "disk".into(),
            Retention::Forever => "forever".into(),
            Retention::For(span) => Span(span.0).to_string(),
        }
    }
}
