//! What `strongroom key recover` must know about a key before it reads a backup.

use serde::{Deserialize, Serialize};

use crate::{Bytes64, Time};

/// The lost versions of a key, and the values that a request to recover them must have.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyRecovery {
    pub key_id: String,
    /// The key's namespace and name, as `namespace/name`.
    pub name: String,
    pub lineage_id: String,
    /// The id of this cluster, followed by those of its predecessors, newest first.
    pub cluster_ids: Vec<String>,
    /// One more than the number of the key's recoveries so far.
    pub number: u32,
    /// The public key to which the material must be encrypted.
    pub recipient: Bytes64,
    pub versions: Vec<LostVersion>,
    /// The SHA-256 hash of the check value of each KEK that this cluster has had. Anyone can encrypt a
    /// file to the backup key, but only the cluster can wrap a key under one of these KEKs.
    pub keks: Vec<Bytes64>,
    /// Whether the key belongs to a destroyed CA whose revocations only a backup has.
    pub needs_revocations: bool,
}

/// A key version whose material is destroyed, deleted or damaged.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LostVersion {
    pub version: u32,
    pub created_at: Time,
    /// Whether the cluster has material that cannot be unwrapped.
    pub damaged: bool,
    /// When the material was erased, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub erased_at: Option<Time>,
}
