//! Reads and updates the cluster settings. Weakening a setting that limits the damage from a stolen
//! token requires operator signatures.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{
    AuditSettings, AuditSettingsPatch, BackupBeforeUse, Edit, FORMAT_8, KekPolicy, KekPolicyPatch,
    KeySettings, KeySettingsPatch, PatchAuditSettings, PatchBackupBeforeUse, PatchKekPolicy,
    PatchKeyProtection, PatchKeySettings, PatchMinting, PatchPreferredZone, PatchProtocolSettings,
    PatchSafeguards, PatchServeOn, PatchSettings, ProtocolSettings, ProtocolSettingsPatch, Records,
    SafeguardsPatch, view,
};
use model_types::{Minting, ServeOn, Span};
use pipeline::{
    ChangeCluster, ChangeResponse, Error, OperatorConsent, ReadCluster, ReadResponse,
    RequestContext,
};
use serde::{Deserialize, Serialize};
use trust::SafeguardOverride;

use crate::backups::ConnectedBackups;
use crate::cluster_ca::NameValidator;
use crate::handles::Handles;
use crate::membership::roster::Roster;

/// Reads and updates the cluster settings.
#[derive(Clone, Debug)]
pub struct SettingsService {
    handles: Handles,
    roster: Arc<Roster>,
    name_validator: NameValidator,
    backups: ConnectedBackups,
    /// Held from validating a settings update until it is committed. Weakening a setting needs
    /// operator signatures; without the lock, an unsigned update that was checked against the old
    /// value could undo a concurrent tightening.
    update_lock: Arc<tokio::sync::Mutex<()>>,
}

/// All cluster-wide settings.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ClusterSettings {
    pub settings: model::Settings,
    pub kek: KekPolicy,
    pub certificate_names: BTreeSet<String>,
    pub development: bool,
    #[serde(default)]
    pub audit: AuditSettings,
    #[serde(default)]
    pub keys: KeySettings,
    #[serde(default)]
    pub minting: Option<Minting>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serve_on: Option<ServeOn>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protocols: Option<ProtocolSettings>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preferred_zone: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub backup_before_use: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_backup_before_use_unset: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destruction_after: Option<Span>,
}

/// A partial update of the cluster settings. Unset fields stay unchanged.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterSettingsPatch {
    pub settings: model::SettingsPatch,
    pub kek: KekPolicyPatch,
    pub safeguards: SafeguardsPatch,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audit: Option<AuditSettingsPatch>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<KeySettingsPatch>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minting: Option<Minting>,
    pub consent: Option<OperatorConsent>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serve_on: Option<ServeOn>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protocols: Option<ProtocolSettingsPatch>,
    /// An empty name clears the setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preferred_zone: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_before_use: Option<bool>,
    /// Takes precedence over `backup_before_use`, in a state format that has an unset value.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unsets_backup_before_use: bool,
    #[serde(default, skip_serializing_if = "keeps")]
    pub destruction_after: Edit<Span>,
}

fn keeps(edit: &Edit<Span>) -> bool {
    edit.is_keep()
}

impl SettingsService {
    pub(crate) fn new(
        handles: Handles,
        roster: Arc<Roster>,
        name_validator: NameValidator,
        backups: ConnectedBackups,
    ) -> Self {
        Self { handles, roster, name_validator, backups, update_lock: Arc::default() }
    }

    /// Returns the current cluster settings.
    pub async fn show(
        &self,
        context: &mut RequestContext,
    ) -> Result<ReadResponse<ClusterSettings>, Error> {
        self.handles
            .requests
            .read::<ReadCluster, _>(context, |view| ClusterSettings::load(view))
            .await
    }

    /// Updates some of the cluster settings. `patch.consent` must hold operator signatures to
    /// weaken a security setting (except in a development cluster), or to change `minting`, which
    /// controls whether admins may grant themselves roles that they lack.
    pub async fn patch(
        &self,
        context: &mut RequestContext,
        patch: ClusterSettingsPatch,
    ) -> Result<ChangeResponse<ClusterSettings>, Error> {
        let ClusterSettingsPatch {
            settings,
            kek,
            safeguards,
            audit,
            keys,
            minting,
            consent,
            serve_on,
            protocols,
            preferred_zone,
            backup_before_use,
            unsets_backup_before_use,
            destruction_after,
        } = patch;
        // Authorize before taking the lock, so that an unauthorized caller cannot block other
        // updates.
        self.handles.requests.authorize::<ChangeCluster>(context).await?.spend();
        let _guard = self.update_lock.lock().await;
        let decision = self.handles.requests.decide::<ChangeCluster, _>(context, |view| {
            Ok((view::cluster(view)?, view::now(view)?, ClusterSettings::load(view)?))
        });
        let (permit, ReadResponse { value: (cluster, log_time, before), .. }) = decision.await?;
        let minting = minting.filter(|requested| Some(*requested) != before.minting);
        let serve_on = serve_on.filter(|requested| Some(*requested) != before.serve_on);
        let has_format_8 = cluster.as_ref().is_some_and(|cluster| cluster.format >= FORMAT_8);
        if let Some(cluster) = cluster {
            let current = before.settings.min_destruction_after;
            let mut overrides = SafeguardOverride::for_settings(
                current,
                settings.min_destruction_after,
                safeguards.development,
            );
            let retention = audit.and_then(|it| it.retention);
            overrides.extend(SafeguardOverride::for_retention(before.audit.retention, retention));
            overrides.retain(|_| !before.development);
            overrides.extend(minting.map(SafeguardOverride::Minting));
            let now = self.handles.local.now().max(log_time);
            context.progress.signers = OperatorConsent::check(
                consent.as_ref(),
                &overrides,
                &self.roster.pinned(),
                cluster.id,
                now,
            )?;
        }
        if safeguards.certificate_names.is_some() {
            // Make sure that the list of host names allowed in members' certificates exists before
            // updating it. Creating the list also allows each member's current host, which an
            // update alone would not do.
            self.name_validator.load_or_init_allowlist().await?;
        }
        let certificate_names =
            safeguards.certificate_names.clone().unwrap_or(before.certificate_names);
        let development = safeguards.development.unwrap_or(before.development);
        // Each command contains the previous one. Propose the smallest that expresses this update.
        let up_to_audit = PatchAuditSettings {
            others: PatchSafeguards {
                settings: settings.clone(),
                kek: kek.clone(),
                safeguards: safeguards.clone(),
            },
            audit: audit.unwrap_or_default(),
        };
        let up_to_keys = |others| PatchKeySettings { others, keys: keys.unwrap_or_default() };
        let current = before.protocols.unwrap_or_default();
        let protocols = protocols.filter(|patch| current.patched(patch) != current);
        let up_to_protocols = |others| {
            let serve_on = serve_on.or(before.serve_on).unwrap_or(ServeOn::Leader);
            let others = PatchServeOn { others: up_to_keys(others), minting, serve_on };
            PatchProtocolSettings { others, protocols: protocols.unwrap_or_default() }
        };
        let preferred_zone =
            preferred_zone.or(before.preferred_zone.clone()).filter(|zone| !zone.is_empty());
        let zone = (preferred_zone != before.preferred_zone)
            .then(|| preferred_zone.clone().unwrap_or_default());
        let is_on = before.backup_before_use && !before.is_backup_before_use_unset;
        let _pause = if backup_before_use == Some(true) && !is_on {
            self.backups.check_shared_destination(context.deadline).await?;
            self.handles.system.pause_new_material(context.deadline).await?
        } else {
            None
        };
        let unsets = unsets_backup_before_use && has_format_8;
        let done = if unsets || !destruction_after.is_keep() {
            let change = PatchKeyProtection {
                others: up_to_protocols(up_to_audit),
                zone,
                backup_before_use: if unsets { Edit::Clear } else { backup_before_use.into() },
                destruction_after,
            };
            self.handles.requests.commit(context, permit, change).await?
        } else if let Some(is_on) = backup_before_use {
            let change = PatchBackupBeforeUse { others: up_to_protocols(up_to_audit), zone, is_on };
            self.handles.requests.commit(context, permit, change).await?
        } else if preferred_zone != before.preferred_zone {
            let change = PatchPreferredZone {
                others: up_to_protocols(up_to_audit),
                zone: preferred_zone.clone(),
            };
            self.handles.requests.commit(context, permit, change).await?
        } else if protocols.is_some() {
            self.handles.requests.commit(context, permit, up_to_protocols(up_to_audit)).await?
        } else if let Some(serve_on) = serve_on {
            let change = PatchServeOn { others: up_to_keys(up_to_audit), minting, serve_on };
            self.handles.requests.commit(context, permit, change).await?
        } else if let Some(minting) = minting {
            let change = PatchMinting { others: up_to_keys(up_to_audit), minting };
            self.handles.requests.commit(context, permit, change).await?
        } else if keys.is_some() {
            self.handles.requests.commit(context, permit, up_to_keys(up_to_audit)).await?
        } else if audit.is_some() {
            self.handles.requests.commit(context, permit, up_to_audit).await?
        } else if safeguards != SafeguardsPatch::default() {
            self.handles
                .requests
                .commit(context, permit, PatchSafeguards { settings, kek, safeguards })
                .await?
        } else if kek != KekPolicyPatch::default() {
            self.handles.requests.commit(context, permit, PatchKekPolicy { settings, kek }).await?
        } else {
            let done =
                self.handles.requests.commit(context, permit, PatchSettings(settings)).await?;
            done.map(|(settings, revision)| (settings, before.kek, revision))
        };
        // These settings depend on others. A dry run has changed none of them.
        let after = self.handles.local.read(|view| ClusterSettings::load(view))?;
        let done = done.map(|(settings, kek, _)| ClusterSettings {
            settings,
            kek,
            certificate_names,
            development,
            audit: before.audit.patched(&audit.unwrap_or_default()),
            keys: before.keys.patched(&keys.unwrap_or_default()),
            minting: minting.or(before.minting),
            serve_on: serve_on.or(before.serve_on),
            protocols: Some(current.patched(&protocols.unwrap_or_default())),
            preferred_zone,
            backup_before_use: backup_before_use
                .filter(|_| !unsets)
                .unwrap_or(after.backup_before_use),
            is_backup_before_use_unset: unsets
                || (backup_before_use.is_none() && after.is_backup_before_use_unset),
            destruction_after: destruction_after.value().or(after.destruction_after),
        });
        Ok(ChangeResponse { revision: None, ..done })
    }
}

impl ClusterSettings {
    fn load(records: &dyn Records) -> Result<Self, Error> {
        Ok(Self {
            settings: view::settings(records)?,
            kek: view::kek_policy(records)?,
            certificate_names: view::certificate_names(records)?.unwrap_or_default().listed,
            development: view::is_development(records)?,
            audit: view::audit_settings(records)?,
            keys: view::key_settings(records)?,
            minting: Some(view::minting(records)?),
            serve_on: Some(view::serve_on(records)?),
            protocols: Some(view::protocol_settings(records)?),
            preferred_zone: view::preferred_zone(records)?,
            backup_before_use: view::backup_before_use(records)?,
            is_backup_before_use_unset: !matches!(
                view::backup_before_use_mode(records)?,
                BackupBeforeUse::On | BackupBeforeUse::Off
            ),
            destruction_after: Some(view::destruction_after(records)?),
        })
    }
}

#[cfg(test)]
mod tests {
    use model_types::{ClusterId, Span, Time};
    use trust::SettingsStatement;
    use trust::signature::SETTINGS;

    use super::*;
    use crate::test_members::operators;

    #[test]
    fn consent_must_match_threshold_change_cluster_and_time() {
        let (keys, pinned) = operators(3, 2);
        let cluster = ClusterId([1; 16]);
        let now = Time(1_000);
        let allows = vec![SafeguardOverride::MinDestructionAfter(Span(5))];
        let good =
            SettingsStatement { lineage: pinned.lineage, cluster, allows, expires_at: Time(2_000) };
        let passes = |statement: &SettingsStatement, by: &[usize], domain| {
            let statement = trust::encode(statement);
            let signatures = by.iter().flat_map(|at| keys[*at].sign(domain, &statement)).collect();
            OperatorConsent::check(
                Some(&OperatorConsent { statement, signatures }),
                &good.allows,
                &pinned,
                cluster,
                now,
            )
            .is_ok()
        };
        assert!(passes(&good, &[0, 2], SETTINGS));
        assert!(!passes(&good, &[0], SETTINGS) && !passes(&good, &[0, 0], SETTINGS));
        assert!(!passes(&good, &[0, 2], trust::signature::MEMBER));
        for other in [
            SettingsStatement { cluster: ClusterId([2; 16]), ..good.clone() },
            SettingsStatement {
                allows: vec![SafeguardOverride::MinDestructionAfter(Span(6))],
                ..good.clone()
            },
            SettingsStatement { expires_at: Time(999), ..good.clone() },
            SettingsStatement { expires_at: now.plus(Span::from_hours(25)), ..good.clone() },
        ] {
            assert!(!passes(&other, &[0, 2], SETTINGS), "{other:?}");
        }
    }
}
