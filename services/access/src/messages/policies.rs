//! Requests and responses for role bindings and Cedar policies.

use model_types::TokenRole;
use serde::{Deserialize, Serialize};
use values::{Time, Word};

/// A request to grant a role to a principal or group.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CreateBinding {
    pub subject: String,
    pub role: TokenRole,
}

/// A role that a principal or group has in a namespace or in the whole cluster.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Binding {
    pub id: String,
    pub subject: String,
    pub role: Word<TokenRole>,
    pub scope: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub inherited: bool,
    pub created_at: Time,
    pub revision: u64,
}

/// A request to create or replace a Cedar policy.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct PutPolicy {
    pub text: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub description: String,
}

/// A Cedar policy attached to the cluster, a namespace or a key.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Policy {
    pub id: String,
    pub scope: String,
    pub text: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub description: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unreadable: bool,
    pub revision: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<PolicyError>,
}

/// A problem at a byte offset in the text of a policy.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct PolicyError {
    pub offset: u32,
    pub message: String,
}

/// The Cedar schema and the policy templates of the built-in roles.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct PolicySchema {
    pub schema: String,
    pub roles: String,
}
