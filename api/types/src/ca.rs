//! `/v1/cluster/ca`: the CA that issues the nodes' certificates, and its rotation.

use serde::{Deserialize, Serialize};

use crate::{Span, Time};

/// The certificates that callers must trust when the cluster's CA issues the nodes' certificates.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterCa {
    /// CA certificates in PEM. The one that issues now is the first.
    pub bundle: String,
    /// During a rotation: when the next CA begins to issue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_issues_from: Option<Time>,
    /// After a rotation: when the former CA leaves the bundle at the latest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_until: Option<Time>,
}

/// When the new CA begins to issue certificates.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RotateCa {
    /// How long callers have to install the new bundle before the new CA issues; one day when
    /// absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Span>,
}
