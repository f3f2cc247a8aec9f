//! `/v1/machines`: workloads that log in with a secret.

use serde::{Deserialize, Serialize};

use crate::{Bytes64, Span, Time};

/// A machine to create. Bindings and policies give it its rights.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CreateMachine {
    pub name: String,
    /// How long its sessions last: `1h` at most, and when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_ttl: Option<Span>,
    /// The networks from which it may call; any when absent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub source: Vec<String>,
}

/// A workload that logs in with a secret.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Machine {
    pub id: String,
    pub name: String,
    pub namespace: String,
    /// `machine:<id>`. In policies it is `Service::"machine/<id>"`.
    pub principal: String,
    pub session_ttl: Span,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub source: Vec<String>,
    /// Those that are not used up. Only the answer about one machine has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<MachineSecret>,
    pub created_at: Time,
    pub revision: u64,
}

/// A page of machines.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Machines {
    pub machines: Vec<Machine>,
    /// Present when more follow: the `page_token` of the next page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}

/// A secret to create.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CreateMachineSecret {
    /// `24h` when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Span>,
    /// Logins that it is good for; any number when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uses: Option<u32>,
    /// The networks from which it may be used, within those of its machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub source: Vec<String>,
    /// A raw public key. The answer has `sealed` in place of `secret`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<Bytes64>,
}

/// A new secret. This is the only answer that contains it.
#[derive(Clone, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CreatedMachineSecret {
    pub id: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sealed: Option<Bytes64>,
}

impl std::fmt::Debug for CreatedMachineSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CreatedMachineSecret").field("id", &self.id).finish_non_exhaustive()
    }
}

/// A secret of a machine, without its text.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MachineSecret {
    pub id: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uses_left: Option<u32>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub source: Vec<String>,
    pub created_at: Time,
    pub expires_at: Time,
}
