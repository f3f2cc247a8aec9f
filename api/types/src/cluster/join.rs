//! `/v1/cluster/joins`: nodes that ask to join, and their approval.

use model_types::MemberRole;
use serde::{Deserialize, Serialize};

use crate::{Bytes64, NodeId, Time, Word};

/// The nodes that are waiting for approval to join the cluster.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Joins {
    pub joins: Vec<Join>,
}

/// A node that is waiting for approval to join the cluster.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Join {
    /// The id that the joining node will get once it is approved.
    pub id: String,
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    #[cfg_attr(feature = "openapi", schema(value_type = MemberRole))]
    pub role: Word<MemberRole>,
    /// The joining node's fingerprint. Compare it with the one that the node printed.
    pub fingerprint: String,
    /// The bytes that operators sign to admit the node.
    pub statement: Bytes64,
    pub requested_at: Time,
    /// The member of the same name that is removed when this node is admitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<NodeId>,
    /// The cluster member that verified that the joining node's HSM can unwrap keys sent to its
    /// enrolment key, the RSA key with which it receives KEKs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proved_to: Option<NodeId>,
}

/// An approval of a node, signed by operators.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Approve {
    /// The `statement` field of the join request to approve.
    pub statement: Bytes64,
    /// Ed25519 signatures from the required number of operators, concatenated, 64 bytes each.
    pub signature: Bytes64,
}
