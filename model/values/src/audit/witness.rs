//! Witnesses: the external services that cosign checkpoints of the audit log.

use serde::{Deserialize, Serialize};

use crate::Time;

/// An external service that cosigns checkpoints of the audit log (c2sp.org/tlog-witness).
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Witness {
    pub name: String,
    /// A path and a query are secrets, and are shown as `/...`.
    pub url: String,
    pub vkey: String,
    /// The log size of the last checkpoint that the witness cosigned, or 0 if there is none.
    pub size: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Time>,
    /// Why the last request to the witness failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

/// An external service (witness) to ask for cosignatures on audit log checkpoints. It must already
/// be configured with the log's name (origin) and public key.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct WitnessConfig {
    /// The name of the witness. Defaults to the name embedded in its verifier key, `vkey`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The base URL of the witness, without `/add-checkpoint`. To keep the URL of a stored witness, send
    /// it as it is shown.
    pub url: String,
    /// The witness's public key in the signed-note verifier key format, of type 0x04 (Ed25519) or
    /// 0x06 (ML-DSA-44).
    pub vkey: String,
}
