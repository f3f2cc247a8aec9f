//! Commands that initialize the cluster, advance its clock and change its settings.

use std::collections::BTreeMap;

use model_types::{ClusterId, Lineage, Minting, NodeId, Revision, ServeOn, Span, Time};
use serde::{Deserialize, Serialize};
use trust::Operators;

use super::settings::{
    CertificateNames, KekPolicy, KekPolicyPatch, ProtocolSettingsPatch, SafeguardsPatch, Settings,
    SettingsPatch,
};
use crate::access::Token;
use crate::audit::AuditSettingsPatch;
use crate::cluster_ca::ClusterCa;
use crate::kek::NewEpoch;
use crate::keys::{CreateKey, Edit, KeySettingsPatch};
use crate::machine::changes;
use crate::members::Member;

changes! {
    // Allow state format upgrades on a nearly full disk, because an upgrade must be able to finish.
    // Allow changes to audit settings too, because a shorter retention frees space.
    /// A cluster-wide change.
    ClusterChange(change) {
        Initialise -> (), since 1, reserve true, text false, sensitive [];
        Tick -> (), since 1, reserve true, text false, sensitive [];
        PatchSettings -> (Settings, Revision), since 1, reserve false, text false, sensitive [];
        PatchKekPolicy -> (Settings, KekPolicy, Revision), since 3, reserve false, text false,
            sensitive [];
        SwitchFormat -> (), since 1, reserve true, text false, sensitive [];
        BeginCertificateNames -> (), since 4, reserve true, text false, sensitive [];
        PatchSafeguards -> (Settings, KekPolicy, Revision), since 4, reserve false, text true,
            sensitive [];
        PatchAuditSettings -> (Settings, KekPolicy, Revision), since 4, reserve true, text true,
            sensitive [];
        PatchKeySettings -> (Settings, KekPolicy, Revision), since 4, reserve false, text true,
            sensitive [];
        PatchMinting -> (Settings, KekPolicy, Revision), since 4, reserve false, text true,
            sensitive [];
        PatchServeOn -> (Settings, KekPolicy, Revision), since 5, reserve false, text true,
            sensitive [];
        PatchProtocolSettings -> (Settings, KekPolicy, Revision), since 5, reserve false, text true,
            sensitive [];
        PatchPreferredZone -> (Settings, KekPolicy, Revision), since 6, reserve false, text true,
            sensitive [];
        // Turning the setting off rewrites key records, whose size must not make it fail.
        PatchBackupBeforeUse -> (Settings, KekPolicy, Revision), since 7, reserve false,
            text change.others.sets_certificate_names(), sensitive [];
        PatchKeyProtection -> (Settings, KekPolicy, Revision), since 8, reserve false,
            text change.others.sets_certificate_names(), sensitive [];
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
    pub authority: ClusterCa,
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

/// Sets or clears the zone in which the leader should be. Also carries every setting of
/// `PatchProtocolSettings`.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PatchPreferredZone {
    pub others: PatchProtocolSettings,
    pub zone: Option<String>,
}

/// Turns `backup_before_use` on or off. Also carries every older setting.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PatchBackupBeforeUse {
    pub others: PatchProtocolSettings,
    /// The new preferred zone, if it changes. An empty name clears it.
    pub zone: Option<String>,
    pub is_on: bool,
}

/// Sets or clears `backup_before_use` and `destruction_after`. Also carries every older setting.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PatchKeyProtection {
    pub others: PatchProtocolSettings,
    /// The new preferred zone, if it changes. An empty name clears it.
    pub zone: Option<String>,
    pub backup_before_use: Edit<bool>,
    pub destruction_after: Edit<Span>,
}

impl PatchProtocolSettings {
    fn sets_certificate_names(&self) -> bool {
        let PatchKeySettings { others: audit, .. } = &self.others.others;
        audit.others.safeguards.certificate_names.is_some()
    }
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
