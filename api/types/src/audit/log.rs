//! `/v1/audit`: the audit log's status, proofs, signers and settings.

use model_types::Retention;
use serde::{Deserialize, Serialize};

use crate::{AuditEntry, Bytes64, Patch, SinkProgress, Span, SpanError, Time, Witness};

/// The status of the audit log and of each node's copy.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditStatus {
    pub origin: String,
    pub size: u64,
    /// The index of the oldest retained record. Earlier records have been pruned.
    pub minimum: u64,
    pub checkpoint_size: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkpoint_at: Option<Time>,
    /// The public key that verifies checkpoints (c2sp.org/signed-note). Empty until the key has
    /// been generated.
    pub log_key: String,
    /// The health of the audit log: `ok`, `degraded` or `failing`. Cryptographic operations are
    /// rejected while it is `failing`.
    pub state: String,
    /// Why `state` is not `ok`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The number of reachable nodes that have a complete copy of the audit log.
    pub copies: u64,
    pub nodes: Vec<AuditCopy>,
    pub witnesses: Vec<Witness>,
    pub sinks: Vec<SinkProgress>,
}

/// A page of audit records. A page can be empty even though `next_page_token` is present.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditEntries {
    pub entries: Vec<AuditEntry>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}

/// A request to delete the oldest audit records.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct PruneAudit {
    /// The index of the first record to keep.
    pub before: u64,
    /// The SHA-256 hash of an export of the pruned records, in hexadecimal. The hash is recorded
    /// but not verified.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archived_sha256: Option<String>,
    /// The approval that the cluster's operators must sign to prune audit records less than 90 days
    /// old. `strongroom audit prune` creates it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub statement: Option<Bytes64>,
    /// The operators' Ed25519 signatures of `statement`, concatenated, 64 bytes each.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signatures: Option<Bytes64>,
}

/// The result of pruning the audit log.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditPruned {
    /// The index of the oldest retained record. Earlier records have been pruned.
    pub minimum: u64,
}

/// The status of a node's copy of the audit log, as last reported to the leader.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeAudit {
    pub complete: bool,
    /// The index of the oldest audit record that the node should have.
    pub from: u64,
    pub missing: Vec<AuditRange>,
}

/// The status of one node's copy of the audit log.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditCopy {
    pub id: u64,
    /// Whether the node has all records. If the node is unreachable, this is false and `missing` is
    /// empty.
    pub complete: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<AuditRange>,
}

/// A range of audit record indexes, from `from` (inclusive) to `to` (exclusive).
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

/// A proof that the Merkle tree of size `from` is a prefix of the tree of size `to` (RFC 6962).
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditConsistency {
    pub from: u64,
    pub to: u64,
    pub hashes: Vec<Bytes64>,
}

/// A request to compute the keyed hash (tag) of a string. Audit records store such hashes in place
/// of text that callers supplied.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct AuditText {
    pub text: String,
}

/// The keyed hashes (tags) that audit records contain in place of the requested string.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditTags {
    pub tags: Vec<String>,
}

/// The chain of trust from the operators' public keys to the keys with which cluster members sign
/// audit log checkpoints.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditSigners {
    pub members: Vec<SignedStatement>,
    /// Every replacement of the operator keys, oldest first.
    pub operators: Vec<SignedStatement>,
}

/// An approval signed by the cluster's operators, such as for a new member or new operator keys.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SignedStatement {
    pub statement: Bytes64,
    /// Each entry is an operator's 32-byte public key followed by their signature.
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
    /// How long audit records are kept. Shortening this period requires the operators' signed
    /// approval in the `statement` and `signatures` fields.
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
    /// How long audit records are kept: `disk` (while there is space), a maximum duration, or
    /// `forever` (a full disk then stops cryptographic operations).
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub retention: AuditRetention,
    pub checkpoint_interval: Span,
    pub cosign_interval: Span,
    /// How many witnesses (external services that cosign checkpoints) must have kept up with the
    /// audit log in the last hour. With fewer, the log's status is `degraded`.
    pub witnesses_required: u32,
}

model_types::words! {
    /// How read requests are audited: with one audit record each (`noted`), or with one record per
    /// minute that counts them (`counted`).
    AuditReads {
        Noted = "noted",
        Counted = "counted",
    }
}

/// An audit retention setting, serialized as `disk`, `forever` or a duration.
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
