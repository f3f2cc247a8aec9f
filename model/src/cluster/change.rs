//! What can happen to the cluster as a whole.

use std::collections::BTreeMap;

use model_types::{ClusterId, Lineage, Minting, NodeId, Revision, Time};
use serde::{Deserialize, Serialize};
use trust::Operators;

use super::settings::{
    CertificateNames, KekPolicy, KekPolicyPatch, SAFEGUARDS_FORMAT, SafeguardsPatch, Settings,
    SettingsPatch,
};
use crate::access::{ACCESS_FORMAT, Token};
use crate::authority::Authority;
use crate::kek::NewEpoch;
use crate::keys::{CreateKey, KeySettingsPatch, LIFE_FORMAT};
use crate::machine::changes;
use crate::members::Member;
use crate::trail::{AUDIT_FORMAT, AuditSettingsPatch};

changes! {
    /// What can happen to the cluster as a whole.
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
    }
}

impl ClusterChange {
    /// The oldest format of the state in which it may be applied.
    pub(crate) fn format(&self) -> u16 {
        match self {
            Self::Initialise(_)
            | Self::Tick(_)
            | Self::PatchSettings(_)
            | Self::SwitchFormat(_) => 1,
            Self::PatchKekPolicy(_) => 3,
            Self::BeginCertificateNames(_) | Self::PatchSafeguards(_) => SAFEGUARDS_FORMAT,
            Self::PatchAuditSettings(_) => AUDIT_FORMAT,
            Self::PatchKeySettings(_) => LIFE_FORMAT,
            Self::PatchMinting(_) => ACCESS_FORMAT,
        }
    }

    /// Whether it is taken in while the disk is nearly full: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        match self {
            // An upgrade is completed, and a shorter retention makes room.
            Self::SwitchFormat(_)
            | Self::PatchAuditSettings(_)
            | Self::Initialise(_)
            | Self::Tick(_)
            | Self::BeginCertificateNames(_) => true,
            Self::PatchKeySettings(_)
            | Self::PatchMinting(_)
            | Self::PatchSafeguards(_)
            | Self::PatchSettings(_)
            | Self::PatchKekPolicy(_) => false,
        }
    }

    /// Whether it brings text of its proposer.
    pub(crate) fn brings_text(&self) -> bool {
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
            | Self::PatchMinting(_) => true,
        }
    }
}

/// The first entry of every log.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Initialise {
    pub cluster: ClusterId,
    pub lineage: Lineage,
    pub operators: Operators,
    /// The first member: the initialising node, already signed for.
    pub member: Member,
    pub epoch: NewEpoch,
    pub token: Token,
    pub authority: Authority,
    pub authority_key: CreateKey,
}

/// Moves the log's time to the median of a majority's clocks, and does to keys what is due.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Tick {
    pub readings: BTreeMap<NodeId, Time>,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PatchSettings(pub SettingsPatch);

/// As `PatchSettings`, with the policy of the KEK besides.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PatchKekPolicy {
    pub settings: SettingsPatch,
    pub kek: KekPolicyPatch,
}

/// As `PatchKekPolicy`, with the safeguards besides.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PatchSafeguards {
    pub settings: SettingsPatch,
    pub kek: KekPolicyPatch,
    pub safeguards: SafeguardsPatch,
}

/// As `PatchSafeguards`, with the settings of the audit log besides.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PatchAuditSettings {
    pub others: PatchSafeguards,
    pub audit: AuditSettingsPatch,
}

/// As `PatchAuditSettings`, with the settings for keys besides.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PatchKeySettings {
    pub others: PatchAuditSettings,
    pub keys: KeySettingsPatch,
}

/// As `PatchKeySettings`, with `minting` besides.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PatchMinting {
    pub others: PatchKeySettings,
    pub minting: Minting,
}

/// Writes down the first names, unless there are some.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct BeginCertificateNames(pub CertificateNames);

/// Activates the state format `to`. Proposed only once every member reads it: a replica that does not
/// know it stops here, before it could read anything as something it is not.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct SwitchFormat {
    pub to: u16,
}
