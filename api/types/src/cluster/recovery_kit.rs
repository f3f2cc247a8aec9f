//! `/v1/cluster/recovery-kits`: offline key pairs for disaster recovery. Every KEK is also wrapped
//! to each kit's public key.

use serde::{Deserialize, Serialize};

use crate::{Bytes64, KekState, Time};

/// The recovery kits of the cluster.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RecoveryKits {
    pub recovery_kits: Vec<RecoveryKit>,
}

/// A recovery kit that the operators have approved: an offline key pair to which KEKs are wrapped
/// for disaster recovery.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RecoveryKit {
    /// The recovery kit's id, as 32 hexadecimal digits.
    pub id: String,
    pub name: String,
    /// A hash of the kit's id and public key. Compare it with the fingerprint that was printed when
    /// the kit was created.
    pub fingerprint: String,
    /// The number of secret shares needed to reconstruct the kit's private key.
    pub threshold: u16,
    pub shares: u16,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pinned_at: Option<Time>,
    /// The KEKs in use that are wrapped to this kit, oldest first. Empty immediately after the kit
    /// is registered.
    #[serde(default)]
    pub escrow: Vec<Escrow>,
}

/// The KEK of one epoch, wrapped to a recovery kit.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Escrow {
    pub epoch: u32,
    pub state: KekState,
    /// The KEK's id, as 32 hexadecimal digits.
    pub kek_id: String,
    /// The wrapped KEK. Only the recovery kit's private key can unwrap it.
    pub share: Bytes64,
    /// The same KEK, wrapped a second time in case the HSM got the first copy wrong. Absent for a
    /// KEK that was generated before state format 8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second_share: Option<Bytes64>,
    /// A known value encrypted under the KEK. Decrypting it proves that the KEK unwrapped from the
    /// `share` field is the right one.
    pub canary: Bytes64,
}

/// An operator-signed request to register (pin) a recovery kit.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PinRecoveryKit {
    /// The encoded description of the recovery kit, which operators sign to approve it.
    pub statement: Bytes64,
    /// Ed25519 signatures of this cluster's operators, concatenated, 64 bytes each.
    pub signatures: Bytes64,
}

/// A recovery kit in the cluster's status.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RecoveryKitStatus {
    pub id: String,
    pub name: String,
    pub threshold: u16,
    pub shares: u16,
    /// Whether the active KEK is wrapped to the kit, so that the kit can recover every key.
    pub escrowed: bool,
}
