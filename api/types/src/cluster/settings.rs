//! `/v1/cluster/settings`: the settings that all members share.

use serde::{Deserialize, Serialize};

use crate::{
    AuditSettings, AuditSettingsPatch, Bytes64, Minting, Patch, PlaintextExport, ServeOn, Span,
};

/// The settings that all members share.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[expect(clippy::struct_excessive_bools, reason = "the settings are independent of each other")]
pub struct Settings {
    /// The minimum waiting period before a scheduled destruction takes place.
    pub min_destruction_after: Span,
    /// The waiting period of a destruction that names none, and of an expiry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destruction_after: Option<Span>,
    /// How long the cluster remembers an `Idempotency-Key`.
    pub idempotency_window: Span,
    /// The leader rotates the KEK when it reaches this age. `0s` disables rotation by age.
    #[serde(default = "Settings::default_kek_rotation_period")]
    pub kek_rotation_period: Span,
    /// The leader rotates the KEK after it has wrapped this many keys.
    #[serde(default = "Settings::default_kek_wraps_max")]
    pub kek_wraps_max: u64,
    /// How many key versions per second are rewrapped after a KEK rotation. 0 means no limit.
    #[serde(default = "Settings::default_rewrap_rate")]
    pub rewrap_rate: u32,
    /// DNS names and IP addresses that every node may have in its certificate from the cluster's CA.
    #[serde(default)]
    pub certificate_names: Vec<String>,
    /// Marks a development cluster, in which settings can be changed without operator signatures.
    #[serde(default)]
    pub development: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audit: Option<AuditSettings>,
    /// The minimum period for automatic key rotation. Defaults to `1h`, or `1s` in a development
    /// cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_rotation_period: Option<Span>,
    /// Destroying a key or version requires `force` if it was used within this period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destruction_unused_for: Option<Span>,
    /// Whether algorithms based on a draft standard (`x-wing`) are allowed for new keys and
    /// recipient keys.
    #[serde(default)]
    pub draft_algorithms: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minting: Option<Minting>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serve_on: Option<ServeOn>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plaintext_export: Option<PlaintextExport>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kmip: Option<KmipSettings>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aws: Option<AwsSettings>,
    /// The zone to which the leadership returns when a voter there is healthy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preferred_zone: Option<String>,
    /// Whether new key material is unusable until it is in a backup that a recovery kit opens.
    #[serde(default)]
    pub backup_before_use: bool,
    /// Whether `backup_before_use` is unset. It then acts as on while the cluster has a recovery kit
    /// and a shared backup destination.
    #[serde(default)]
    pub backup_before_use_unset: bool,
}

/// What AWS clients see in ARNs. It cannot be changed.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AwsSettings {
    /// The leader's `aws.region` when the first access key was created.
    pub region: String,
    /// The account of the namespace `default`. Each namespace has its own.
    pub account_id: String,
}

/// The settings for KMIP clients.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KmipSettings {
    /// Whether raw AES keys may be used in ECB mode, which reveals equal blocks.
    pub ecb: bool,
    /// Whether KMIP clients may decrypt and verify with a compromised key.
    pub process_compromised: bool,
}

impl Settings {
    fn default_kek_rotation_period() -> Span {
        Self::default().kek_rotation_period
    }

    fn default_kek_wraps_max() -> u64 {
        Self::default().kek_wraps_max
    }

    fn default_rewrap_rate() -> u32 {
        Self::default().rewrap_rate
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            min_destruction_after: Span::from_hours(24),
            destruction_after: None,
            idempotency_window: Span::from_hours(24),
            kek_rotation_period: Span::from_days(90),
            kek_wraps_max: 1 << 30,
            rewrap_rate: 1_000,
            certificate_names: Vec::new(),
            development: false,
            audit: None,
            min_rotation_period: None,
            destruction_unused_for: None,
            draft_algorithms: false,
            minting: None,
            serve_on: None,
            plaintext_export: None,
            kmip: None,
            aws: None,
            preferred_zone: None,
            backup_before_use: false,
            backup_before_use_unset: true,
        }
    }
}

/// A merge patch (RFC 7396): an absent field keeps its value, `null` restores the default.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SettingsPatch {
    /// The minimum waiting period before a key is destroyed. Lowering it below 24 hours requires
    /// the operators' signed approval in the `statement` and `signatures` fields.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Span>))]
    pub min_destruction_after: Patch<Span>,
    /// The waiting period of a destruction that names none, and of an expiry. The default is 30 days,
    /// or `min_destruction_after` if that is longer or below 24 hours.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Span>))]
    pub destruction_after: Patch<Span>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Span>))]
    pub idempotency_window: Patch<Span>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Span>))]
    pub kek_rotation_period: Patch<Span>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub kek_wraps_max: Patch<u64>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u32>))]
    pub rewrap_rate: Patch<u32>,
    /// The names that every node may have in its certificate. Replaces the whole list.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Vec<String>>))]
    pub certificate_names: Patch<Vec<String>>,
    /// Whether this is a development cluster. Turning this on requires the operators' signed
    /// approval in the `statement` and `signatures` fields.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<bool>))]
    pub development: Patch<bool>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<AuditSettingsPatch>))]
    pub audit: Patch<AuditSettingsPatch>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Span>))]
    pub min_rotation_period: Patch<Span>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Span>))]
    pub destruction_unused_for: Patch<Span>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<bool>))]
    pub draft_algorithms: Patch<bool>,
    /// The `minting` setting decides whether callers with the `admin` or `operator` role may give
    /// themselves permissions that they lack. Changing it requires the operators' signed approval
    /// in the `statement` and `signatures` fields.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Minting>))]
    pub minting: Patch<Minting>,
    /// The statement that the operators signed to approve this change. `strongroom cluster
    /// settings` creates it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub statement: Option<Bytes64>,
    /// The operators' Ed25519 signatures of `statement`, concatenated, 64 bytes each.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signatures: Option<Bytes64>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = crate::field_schemas::ServeOnPatch))]
    pub serve_on: Patch<ServeOn>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = crate::field_schemas::PlaintextExportPatch))]
    pub plaintext_export: Patch<PlaintextExport>,
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub kmip: KmipSettingsPatch,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = crate::field_schemas::PreferredZonePatch))]
    pub preferred_zone: Patch<String>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = crate::field_schemas::BackupBeforeUsePatch))]
    pub backup_before_use: Patch<bool>,
}

/// A merge patch for the settings for KMIP clients.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KmipSettingsPatch {
    /// Off by default.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<bool>))]
    pub ecb: Patch<bool>,
    /// On by default.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<bool>))]
    pub process_compromised: Patch<bool>,
}
