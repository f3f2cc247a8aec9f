//! `/v1/cluster/joins`: nodes that ask to join, and their approval.

use model_types::MemberRole;
use serde::{Deserialize, Serialize};

use crate::{Bytes64, NodeId, Time, Word};

/// The nodes that wait for an approval.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Joins {
    pub joins: Vec<Join>,
}

/// A node that waits for its approval.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Join {
    /// The number that the node will have.
    pub id: String,
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    #[cfg_attr(feature = "openapi", schema(value_type = MemberRole))]
    pub role: Word<MemberRole>,
    /// Compare it with the fingerprint that the joining node printed.
    pub fingerprint: String,
    /// The bytes that operators sign to admit the node.
    pub statement: Bytes64,
    pub requested_at: Time,
    /// The member of the same name that is removed when this node is admitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<NodeId>,
    /// The member that verified that the node's slot unwraps with its enrolment key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proved_to: Option<NodeId>,
}

/// An approval of a node, signed by operators.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Approve {
    /// The `statement` of the join that is approved.
    pub statement: Bytes64,
    /// Ed25519 signatures of as many operators as must sign for a member, concatenated, 64 bytes
    /// each.
    pub signature: Bytes64,
}
