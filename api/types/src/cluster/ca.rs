//! `/v1/cluster/ca`: the CA that issues the nodes' certificates, and its rotation.

use serde::{Deserialize, Serialize};

use crate::{Span, Time};

/// The certificates that callers must trust when the cluster's CA issues the nodes' certificates.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterCa {
    /// The CA certificates in PEM. The currently issuing CA comes first.
    pub bundle: String,
    /// When the new CA starts issuing certificates. Present only during a CA rotation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_issues_from: Option<Time>,
    /// The latest time at which the previous CA is removed from the bundle. Present only after a CA
    /// rotation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_until: Option<Time>,
}

/// A request to replace the cluster's CA.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RotateCa {
    /// How long clients have to install the new bundle before the new CA starts issuing
    /// certificates. Defaults to one day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Span>,
}
