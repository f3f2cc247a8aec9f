//! The current, next and previous CA, all of which clients must trust.

use model_types::{KeyName, Span, Time};
use serde::{Deserialize, Serialize};

/// The cluster's CA for client-facing certificates. Its key is a wrapped key in `_system`.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct ClusterCa {
    pub certificate_pem: String,
    /// The name of the CA's private key in the `_system` namespace.
    pub key: KeyName,
}

/// An announced CA that clients should already trust, but that does not issue certificates yet.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct NextClusterCa {
    pub authority: ClusterCa,
    pub issues_from: Time,
}

/// The previous CA, which stays trusted until the certificates it issued have expired.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct FormerClusterCa {
    pub authority: ClusterCa,
    pub until: Time,
}

impl FormerClusterCa {
    /// How long the previous CA stays trusted: a day longer than a node certificate's 30-day
    /// lifetime.
    pub const TRUST_PERIOD: Span = Span::from_hours(24 * 31);
}
