//! Lost HSMs, and the key versions that they can decrypt.

use serde::{Deserialize, Serialize};

use crate::{NodeId, Time, VersionState};

/// A lost HSM, and the key material that it exposes.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Exposure {
    pub node: NodeId,
    pub name: String,
    pub at: Time,
    /// The KEK epochs that the lost HSM holds.
    pub epochs: Vec<u32>,
    /// The number of undestroyed key versions that can be decrypted with this HSM and a copy of the
    /// Raft log.
    pub versions: u64,
    /// The number of keys in the cluster when the HSM was lost.
    pub keys: u64,
    /// The progress of automatic key rotation after the HSM was lost: how many keys the leader has
    /// checked so far and, where necessary, rotated.
    pub rotated: u64,
    /// When the leader finished rotating the keys that the lost HSM exposes. The cluster status
    /// lists any skipped keys in `keys_to_rotate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotated_at: Option<Time>,
}

/// The key versions that can be decrypted with a lost HSM and a copy of the Raft log.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ExposedVersions {
    pub versions: Vec<ExposedVersion>,
    /// Pass this as `page_token` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}

/// A key version that a lost HSM can decrypt.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ExposedVersion {
    pub namespace: String,
    pub key: String,
    pub version: u32,
    /// Whether this key version, which a lost HSM can decrypt, is still the one that encrypts or
    /// signs by default. If so, the key needs to be rotated.
    pub primary: bool,
    pub state: VersionState,
}
