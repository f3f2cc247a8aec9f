//! The few settings of a cluster that are state, not configuration.

use std::collections::{BTreeMap, BTreeSet};

use model_types::{NodeId, Span};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Settings {
    /// The shortest wait before a scheduled destruction, and the default one.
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

/// Only what is to change (RFC 7396).
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SettingsPatch {
    pub min_destruction_after: Option<Span>,
    pub idempotency_window: Option<Span>,
}

/// The first format that counts wraps and knows a [`KekPolicy`].
pub const KEK_POLICY_FORMAT: u16 = 3;

/// When the KEK is replaced without being asked to, and how fast blobs are moved to a new one.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct KekPolicy {
    /// The KEK is rotated when its active epoch is this old; zero means never.
    pub rotation_period: Span,
    /// How many blobs may be wrapped under one epoch. Their IVs are random: 2^32 is the limit of
    /// SP 800-38D, and the default leaves room below it.
    pub wraps_max: u64,
    /// Blobs re-wrapped in a second; 0 is as many as the slot can.
    pub rewrap_rate: u32,
}

impl KekPolicy {
    /// A lower cap would do little but re-wrap.
    pub const WRAPS_MAX_LEAST: u64 = 100;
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

/// Only what is to change (RFC 7396).
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct KekPolicyPatch {
    pub rotation_period: Option<Span>,
    pub wraps_max: Option<u64>,
    pub rewrap_rate: Option<u32>,
}

/// The first format in which operators decide on names in certificates, and sign for short waits.
pub const SAFEGUARDS_FORMAT: u16 = 4;

/// The names that the cluster's CA certifies, besides those that a member proves.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct CertificateNames {
    /// For every member: balancers and services.
    pub listed: BTreeSet<String>,
    /// What members advertised when this began. Callers rely on it, reachable from the leader or not.
    pub hosts: BTreeMap<NodeId, String>,
}

/// Only what is to change (RFC 7396).
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SafeguardsPatch {
    pub certificate_names: Option<BTreeSet<String>>,
    pub development: Option<bool>,
}
