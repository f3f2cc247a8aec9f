//! The CAs that callers have to trust.

use model_types::{KeyName, Span, Time};
use serde::{Deserialize, Serialize};

/// The cluster's CA for client-facing certificates. Its key is a wrapped key in `_system`.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Authority {
    pub certificate_pem: String,
    /// The name of its key in the namespace `_system`.
    pub key: KeyName,
}

/// A CA that callers are to trust already; it issues nothing yet.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct NextAuthority {
    pub authority: Authority,
    pub issues_from: Time,
}

/// The CA before: what it issued is good until it ends.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct FormerAuthority {
    pub authority: Authority,
    pub until: Time,
}

impl FormerAuthority {
    /// A certificate of a node lives 30 days.
    pub const TRUSTED_FOR: Span = Span::from_hours(24 * 31);
}
