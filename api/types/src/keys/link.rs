//! Linked keys, whose private key stays in a signing token.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Bytes64, Limits, Span, Time, distinct};

/// An existing RSA or ECDSA private key in a signing token. Give either `object` or `object_id`.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LinkSource {
    /// The name of the signing token in the nodes' configuration.
    pub token: String,
    /// The label of the private key in the token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object: Option<String>,
    /// The `CKA_ID` of the private key, in hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object_id: Option<String>,
    /// If set, the request fails unless the object's public key has this hash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_key_hash: Option<String>,
    /// Needed to link a private key that the cluster has or once had.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consent: Option<LinkConsent>,
}

/// The operators' consent to link a private key again.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LinkConsent {
    /// The statement that the operators signed. `strongroom key link` creates it.
    pub statement: Bytes64,
    /// The operators' Ed25519 signatures of `statement`, concatenated, 64 bytes each.
    pub signatures: Bytes64,
}

/// A linked key to create. The object decides its algorithm.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LinkKey {
    pub link: LinkSource,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "distinct::optional"
    )]
    pub labels: Option<BTreeMap<String, String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion_protection: Option<bool>,
    /// When the key becomes usable. Until then its state is `pre_active`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub activate_at: Option<Time>,
    /// When the key's state changes to `deactivated`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deactivate_at: Option<Time>,
    /// When the key is unlinked automatically. A key with deletion protection is disabled instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Limits>,
    /// Destroying the key or a version requires `force` if it was used within this period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destruction_unused_for: Option<Span>,
}

/// A version to add to a linked key. The object must have the key's algorithm.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LinkVersion {
    pub link: LinkSource,
    /// Adds and publishes the version without making it the primary version.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stage: bool,
}

/// Where the private key of a linked version is. No backup of the cluster contains that key.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyLink {
    /// The name of the signing token in the nodes' configuration.
    pub token: String,
    /// The label that the private key had when it was linked.
    pub object: String,
    /// The `CKA_ID` of the private key, in hexadecimal. It can be empty.
    pub object_id: String,
    /// The SHA-256 hash of the PKCS#1 public key or of the uncompressed point, in hexadecimal.
    pub public_key_hash: String,
    pub device_serial: String,
    /// The device's manufacturer and model.
    pub device_model: String,
    pub device_claims: DeviceClaims,
}

/// What the device reported about a private key when it was linked. Strongroom cannot verify these
/// claims. A field is absent if the device did not report it.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DeviceClaims {
    /// `CKA_LOCAL`: the device generated the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub local: Option<bool>,
    /// `CKA_SENSITIVE`: the device does not reveal the key in plaintext.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sensitive: Option<bool>,
    /// `CKA_ALWAYS_SENSITIVE`: the key has always been sensitive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub always_sensitive: Option<bool>,
    /// `CKA_EXTRACTABLE`: the device can wrap the key for export.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extractable: Option<bool>,
    /// `CKA_NEVER_EXTRACTABLE`: the key has never been extractable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub never_extractable: Option<bool>,
}

impl std::fmt::Display for DeviceClaims {
    /// Lists the reported claims, as in `local=true extractable=false`.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let claims = [
            ("local", self.local),
            ("sensitive", self.sensitive),
            ("always_sensitive", self.always_sensitive),
            ("extractable", self.extractable),
            ("never_extractable", self.never_extractable),
        ];
        let mut separator = "";
        for (name, claim) in claims {
            if let Some(claim) = claim {
                write!(f, "{separator}{name}={claim}")?;
                separator = " ";
            }
        }
        if separator.is_empty() { f.write_str("none") } else { Ok(()) }
    }
}
