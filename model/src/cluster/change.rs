//! Commands that initialize the cluster, advance its clock and change its settings.

use std::collections::BTreeMap;

use model_types::{ClusterId, Lineage, Minting, NodeId, Revision, ServeOn, Time};
use serde::{Deserialize, Serialize};
use trust::Operators;

use super::settings::{
    CertificateNames, KekPolicy, KekPolicyPatch, ProtocolSettingsPatch, SAFEGUARDS_FORMAT,
    SERVE_ON_FORMAT, SafeguardsPatch, Settings, SettingsPatch,
};
use crate::access::{ACCESS_FORMAT, Token};
use crate::audit::{AUDIT_FORMAT, AuditSettingsPatch};
use crate::authority::Authority;
use crate::kek::NewEpoch;
use crate::keys::{CreateKey, KMIP_FORMAT, KeySettingsPatch, LIFECYCLE_FORMAT};
use crate::machine::changes;
use crate::members::Member;

changes! {
    /// A cluster-wide change.
    ClusterChange {
        Initialise -> (),
        Tick -> (),
        PatchSettings -> (Settings, Revision),
        PatchKekPolicy -> (Settings, KekPolicy, Revision),
        SwitchFormat -> (),
        BeginCertificateNames -> (),
        PatchSafeguards -> (Settings, KekPolicy, Revision),
        PatchAuditSettings -> (Settings, KekPolicy, Revision),
        PatchKeySettings -> (Settings, KekPolicy, Revision),
        PatchMinting -> (Settings, KekPolicy, Revision),
        PatchServeOn -> (Settings, KekPolicy, Revision),
        PatchProtocolSettings -> (Settings, KekPolicy, Revision),
    }
}

impl ClusterChange {
    /// Returns the version of the replicated state's format that introduced this change. The
    /// cluster must be upgraded to at least that version before the change is accepted.
    pub(crate) fn format(&self) -> u16 {
        match self {
            Self::Initialise(_)
            | Self::Tick(_)
            | Self::PatchSettings(_)
            | Self::SwitchFormat(_) => 1,
            Self::PatchKekPolicy(_) => 3,
            Self::BeginCertificateNames(_) | Self::PatchSafeguards(_) => SAFEGUARDS_FORMAT,
            Self::PatchAuditSettings(_) => AUDIT_FORMAT,
            Self::PatchKeySettings(_) => LIFECYCLE_FORMAT,
            Self::PatchMinting(_) => ACCESS_FORMAT,
            Self::PatchServeOn(_) => SERVE_ON_FORMAT,
            Self::PatchProtocolSettings(_) => KMIP_FORMAT,
        }
    }

    /// Whether this change is allowed on a nearly full disk: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        match self {
            // Allow state format upgrades on a nearly full disk, because an upgrade must be able to
            // finish. Allow changes to audit settings too, because a shorter retention frees space.
            Self::SwitchFormat(_)
            | Self::PatchAuditSettings(_)
            | Self::Initialise(_)
            | Self::Tick(_)
            | Self::BeginCertificateNames(_) => true,
            Self::PatchKeySettings(_)
            | Self::PatchServeOn(_)
            | Self::PatchProtocolSettings(_)
            | Self::PatchMinting(_)
            | Self::PatchSafeguards(_)
            | Self::PatchSettings(_)
            | Self::PatchKekPolicy(_) => false,
        }
    }

    /// Whether this change stores text supplied by a client. If so, the state machine checks that
    /// the records it writes stay within the size limit.
    pub(crate) fn stores_caller_text(&self) -> bool {
        match self {
            Self::Initialise(_)
            | Self::Tick(_)
            | Self::PatchSettings(_)
            | Self::PatchKekPolicy(_)
            | Self::BeginCertificateNames(_)
            | Self::SwitchFormat(_) => false,
            Self::PatchSafeguards(_)
            | Self::PatchAuditSettings(_)
            | Self::PatchKeySettings(_)
            | Self::PatchServeOn(_)
            | Self::PatchProtocolSettings(_)
            | Self::PatchMinting(_) => true,
        }
    }
}

/// Creates the cluster. This is the first command in every Raft log.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Initialise {
    pub cluster: ClusterId,
    pub lineage: Lineage,
    pub operators: Operators,
    /// The first member: the initializing node, with the operators' signatures that admit it.
    pub member: Member,
    pub epoch: NewEpoch,
    pub token: Token,
    pub authority: Authority,
    pub authority_key: CreateKey,
}

/// A periodic command with clock readings from a majority of the voters. It advances the state
/// machine's clock to their median, and runs scheduled key state changes that are due.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Tick {
    pub readings: BTreeMap<NodeId, Time>,
}

/// Updates the minimum key destruction delay and the idempotency window.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PatchSettings(pub SettingsPatch);

/// Updates the basic cluster settings and the KEK rotation policy.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PatchKekPolicy {
    pub settings: SettingsPatch,
    pub kek: KekPolicyPatch,
}

/// Updates the host names allowed in node certificates, and whether this is a development cluster.
/// Also carries every setting of the older `PatchKekPolicy` command.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PatchSafeguards {
    pub settings: SettingsPatch,
    pub kek: KekPolicyPatch,
    pub safeguards: SafeguardsPatch,
}

/// Updates the audit log settings. Also carries every setting of the older `PatchSafeguards`
/// command.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PatchAuditSettings {
    pub others: PatchSafeguards,
    pub audit: AuditSettingsPatch,
}

/// Updates the cluster-wide key settings. Also carries every setting of the older
/// `PatchAuditSettings` command.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PatchKeySettings {
    pub others: PatchAuditSettings,
    pub keys: KeySettingsPatch,
}

/// Updates the `minting` setting, which controls whether callers may grant themselves more
/// permissions. Also carries every setting of the older `PatchKeySettings` command.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PatchMinting {
    pub others: PatchKeySettings,
    pub minting: Minting,
}

/// Updates the `serve_on` setting. Also carries every setting of the older `PatchMinting` command.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PatchServeOn {
    pub others: PatchKeySettings,
    pub minting: Option<Minting>,
    pub serve_on: ServeOn,
}

/// Updates the settings for other protocols. Also carries every setting of `PatchServeOn`.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PatchProtocolSettings {
    pub others: PatchServeOn,
    pub protocols: ProtocolSettingsPatch,
}

/// Initializes the list of names allowed in node certificates, unless it already exists.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct BeginCertificateNames(pub CertificateNames);

/// Activates state format `to`. Proposed only once every member supports it. A replica that does
/// not support it stops at this entry, before it could misread later data.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct SwitchFormat {
    pub to: u16,
}
