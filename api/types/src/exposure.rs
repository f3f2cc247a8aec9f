//! Lost HSMs, and the key versions that they can open.

use serde::{Deserialize, Serialize};

use crate::{NodeId, Time, VersionState};

/// A lost HSM, and what it could open when it was lost.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Exposure {
    pub node: NodeId,
    pub name: String,
    pub at: Time,
    /// The epochs of the KEK that it holds.
    pub epochs: Vec<u32>,
    /// Versions, not destroyed yet, that this HSM opens together with a copy of the log.
    pub versions: u64,
    /// The number of keys when it was lost.
    pub keys: u64,
    /// How many of these keys the leader has checked, and rotated where necessary.
    pub rotated: u64,
    /// When the leader finished. It skips the keys in `keys_to_rotate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotated_at: Option<Time>,
}

/// The versions that a lost HSM, together with a copy of the log, can open.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ExposedVersions {
    pub versions: Vec<ExposedVersion>,
    /// Present when more follow: the `page_token` of the next page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}

/// A version that a lost HSM can open.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ExposedVersion {
    pub namespace: String,
    pub key: String,
    pub version: u32,
    /// Whether it is still the primary version, so that its key has yet to be rotated.
    pub primary: bool,
    pub state: VersionState,
}
