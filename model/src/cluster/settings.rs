//! Cluster settings that are replicated through Raft rather than read from a configuration file.

use std::collections::{BTreeMap, BTreeSet};

use model_types::{NodeId, PlaintextExport, Revision, Span};
use serde::{Deserialize, Serialize};

/// The basic replicated settings of a cluster.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Settings {
    /// The minimum waiting period before a scheduled key destruction.
    pub min_destruction_after: Span,
    /// How long an `Idempotency-Key` is remembered.
    pub idempotency_window: Span,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            min_destruction_after: Span::from_hours(24),
            idempotency_window: Span::from_hours(24),
        }
    }
}

/// A merge patch (RFC 7396) for [`Settings`]. `None` leaves a field unchanged.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SettingsPatch {
    pub min_destruction_after: Option<Span>,
    pub idempotency_window: Option<Span>,
}

/// The first version of the replicated state's format that counts wrap operations and has a
/// [`KekPolicy`].
pub const KEK_POLICY_FORMAT: u16 = 3;

/// When the KEK is rotated automatically, and how fast keys are re-wrapped under the new one.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct KekPolicy {
    /// The KEK is rotated when its active epoch is this old; zero means never.
    pub rotation_period: Span,
    /// The maximum number of wrap operations per KEK epoch. SP 800-38D allows 2^32 with random IVs;
    /// the default leaves a margin.
    pub wraps_max: u64,
    /// The number of key versions re-wrapped per second. 0 means as fast as the HSM allows.
    pub rewrap_rate: u32,
}

impl KekPolicy {
    /// The lowest value allowed for `wraps_max`, the number of wrap operations after which the KEK
    /// is rotated. With less, the cluster would constantly rotate the KEK and re-wrap keys.
    pub const WRAPS_MAX_LOWER_BOUND: u64 = 100;
    pub const WRAPS_MAX: u64 = 1 << 30;
}

impl Default for KekPolicy {
    fn default() -> Self {
        Self {
            rotation_period: Span::from_hours(24 * 90),
            wraps_max: Self::WRAPS_MAX,
            rewrap_rate: 1_000,
        }
    }
}

/// A merge patch (RFC 7396) for [`KekPolicy`]. `None` leaves a field unchanged.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct KekPolicyPatch {
    pub rotation_period: Option<Span>,
    pub wraps_max: Option<u64>,
    pub rewrap_rate: Option<u32>,
}

/// The first version of the state format with two safeguards: the cluster's operators control which
/// host names node certificates may contain, and a short waiting period for key destruction needs
/// their signatures.
pub const SAFEGUARDS_FORMAT: u16 = 4;

/// The settings that restrict what clients of other protocols, such as KMIP, may do with keys.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct ProtocolSettings {
    /// The first field, because operations that read the settings compare it at commit.
    pub revision: Revision,
    pub plaintext_export: PlaintextExport,
    pub allows_ecb: bool,
    /// Whether KMIP clients may decrypt and verify with a compromised key.
    pub processes_compromised: bool,
}

/// A partial update of [`ProtocolSettings`].
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ProtocolSettingsPatch {
    pub plaintext_export: Option<PlaintextExport>,
    pub allows_ecb: Option<bool>,
    pub processes_compromised: Option<bool>,
}

impl Default for ProtocolSettings {
    fn default() -> Self {
        Self {
            revision: Revision(0),
            plaintext_export: PlaintextExport::Allowed,
            allows_ecb: false,
            processes_compromised: true,
        }
    }
}

impl ProtocolSettings {
    #[must_use]
    pub fn patched(self, patch: &ProtocolSettingsPatch) -> Self {
        Self {
            revision: self.revision,
            plaintext_export: patch.plaintext_export.unwrap_or(self.plaintext_export),
            allows_ecb: patch.allows_ecb.unwrap_or(self.allows_ecb),
            processes_compromised: patch
                .processes_compromised
                .unwrap_or(self.processes_compromised),
        }
    }
}

/// Host names that the cluster's CA may put in node certificates, in addition to names that a
/// member proves it is reachable at.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct CertificateNames {
    /// Names that every member's certificate may include, such as those of load balancers.
    pub listed: BTreeSet<String>,
    /// The host name that each member was advertising when the cluster began to restrict
    /// certificate names. Clients already rely on these names, so they stay allowed even if the
    /// leader cannot reach the member at them.
    pub hosts: BTreeMap<NodeId, String>,
}

/// A merge patch (RFC 7396) for two settings: the host names allowed in node certificates, and
/// whether this is a development cluster.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SafeguardsPatch {
    pub certificate_names: Option<BTreeSet<String>>,
    pub development: Option<bool>,
}
