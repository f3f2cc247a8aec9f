//! Applies cluster initialization, state format upgrades and settings changes.

use std::collections::BTreeSet;

use model_types::{NodeId, Span};

use super::change::{ClusterChange, Initialise, PatchAuditSettings, PatchKeySettings};
use super::settings::{
    KEK_POLICY_FORMAT, KekPolicy, KekPolicyPatch, SafeguardsPatch, Settings, SettingsPatch,
};
use super::state::{Cluster, FORMAT, FORMAT_OLDEST, readable};
use super::{record_keys as at, view};
use crate::kek::EpochState;
use crate::keys::KeySettings;
use crate::machine::records::read;
use crate::machine::{Applying, Broken, Receipt, Records, Reject, Stop};
use crate::members::Member;

impl<R: Records> Applying<'_, R> {
    pub(crate) fn change_cluster(&mut self, change: &ClusterChange) -> Result<Receipt, Stop> {
        match change {
            ClusterChange::Initialise(first) => self.initialise(first),
            ClusterChange::Tick(_) => self.do_what_is_due(),
            ClusterChange::PatchSettings(patch) => self.patch_settings(&patch.0),
            ClusterChange::PatchKekPolicy(it) => self.patch_kek_policy(&it.settings, &it.kek),
            ClusterChange::SwitchFormat(it) => self.switch_format(it.to),
            ClusterChange::BeginCertificateNames(first) => {
                let names = view::certificate_names(&self.draft)?;
                self.draft.put(at::certificate_names(), names.as_ref().unwrap_or(&first.0));
                Ok(Receipt::Done)
            }
            ClusterChange::PatchMinting(it) => {
                self.set_minting(it.minting)?;
                self.patch_up_to_keys(&it.others)
            }
            ClusterChange::PatchKeySettings(it) => self.patch_up_to_keys(it),
            ClusterChange::PatchAuditSettings(it) => self.patch_up_to_audit(it),
            ClusterChange::PatchSafeguards(it) => {
                self.patch_safeguards(&it.safeguards)?;
                self.patch_kek_policy(&it.settings, &it.kek)
            }
        }
    }

    fn patch_up_to_keys(&mut self, it: &PatchKeySettings) -> Result<Receipt, Stop> {
        if let Some(period) = it.keys.min_rotation_period.value() {
            let least = KeySettings::ROTATION_PERIOD_LEAST;
            bounded("min_rotation_period", period, least, Span::from_hours(24 * 365))?;
        }
        let settings = crate::view::key_settings(&self.draft)?.patched(&it.keys);
        self.draft.put(crate::at::key_settings(), &settings);
        self.patch_up_to_audit(&it.others)
    }

    fn patch_up_to_audit(&mut self, it: &PatchAuditSettings) -> Result<Receipt, Stop> {
        self.patch_audit_settings(&it.audit)?;
        self.patch_safeguards(&it.others.safeguards)?;
        self.patch_kek_policy(&it.others.settings, &it.others.kek)
    }

    fn patch_safeguards(&mut self, patch: &SafeguardsPatch) -> Result<(), Stop> {
        if let Some(listed) = &patch.certificate_names {
            let mut names = view::certificate_names(&self.draft)?.unwrap_or_default();
            names.listed.clone_from(listed);
            self.draft.put(at::certificate_names(), &names);
        }
        if let Some(development) = patch.development {
            self.draft.put(at::development(), &development);
        }
        Ok(())
    }

    fn initialise(&mut self, first: &Initialise) -> Result<Receipt, Stop> {
        if self.draft.get(&at::cluster())?.is_some() {
            return Err(Reject::Initialised.into());
        }
        let cluster = Cluster {
            id: first.cluster,
            lineage: first.lineage,
            // Every Raft log starts in the oldest state format. Later entries upgrade it.
            format: FORMAT_OLDEST,
            operators: first.operators.clone(),
            next_node: NodeId(first.member.node.0.saturating_add(1)),
            active_epoch: first.epoch.epoch,
            latest_epoch: first.epoch.epoch,
            revision: self.revision,
        };
        self.draft.put(at::cluster(), &cluster);
        self.draft.put(at::settings(), &Settings::default());
        let member = Member { joined_at: self.now, ..first.member.clone() };
        self.draft.put(crate::at::member(member.node), &member);
        self.put_epoch(&first.epoch, EpochState::Active, BTreeSet::from([member.node]));
        self.put_token(&first.token);
        self.create_key(&first.authority_key)?;
        self.draft.put(crate::at::authority(), &first.authority);
        Ok(Receipt::Done)
    }

    /// Upgrades the state format. An unsupported format stops this replica: rejecting the command
    /// would diverge from replicas that accept it.
    fn switch_format(&mut self, to: u16) -> Result<Receipt, Stop> {
        let mut cluster = self.cluster()?;
        if to < cluster.format {
            let why =
                format!("format {} is in force and cannot be downgraded to {to}", cluster.format);
            return Err(Reject::WrongState(why).into());
        }
        readable(to, FORMAT).map_err(|newer| Broken(newer.to_string()))?;
        if to > cluster.format {
            if (cluster.format + 1..=to).contains(&KEK_POLICY_FORMAT) {
                self.begin_to_count_wraps()?;
            }
            cluster.format = to;
            self.draft.put(at::cluster(), &cluster);
        }
        Ok(Receipt::Done)
    }

    fn patch_settings(&mut self, patch: &SettingsPatch) -> Result<Receipt, Stop> {
        self.cluster()?;
        let settings = self.patched_settings(patch)?;
        Ok(Receipt::Settings(Box::new(settings), self.revision))
    }

    fn patch_kek_policy(
        &mut self,
        settings: &SettingsPatch,
        patch: &KekPolicyPatch,
    ) -> Result<Receipt, Stop> {
        let settings = self.patched_settings(settings)?;
        let mut policy = view::kek_policy(&self.draft)?;
        if let Some(period) = patch.rotation_period {
            let (least, most) = (Span::from_hours(1), Span::from_hours(24 * 3650));
            let never = period == Span(0);
            policy.rotation_period =
                if never { period } else { bounded("kek_rotation_period", period, least, most)? };
        }
        if let Some(wraps) = patch.wraps_max {
            let (least, most) = (KekPolicy::WRAPS_MAX_LEAST, KekPolicy::WRAPS_MAX);
            if !(least..=most).contains(&wraps) {
                let why = format!("`kek_wraps_max` must be from {least} to {most}");
                return Err(Reject::Invalid(why).into());
            }
            policy.wraps_max = wraps;
        }
        policy.rewrap_rate = patch.rewrap_rate.unwrap_or(policy.rewrap_rate);
        self.draft.put(at::kek_policy(), &policy);
        Ok(Receipt::KekPolicy(Box::new(settings), Box::new(policy), self.revision))
    }

    fn patched_settings(&mut self, patch: &SettingsPatch) -> Result<Settings, Stop> {
        let mut settings = read::<Settings>(&self.draft, &at::settings())?.unwrap_or_default();
        if let Some(span) = patch.min_destruction_after {
            settings.min_destruction_after =
                bounded("min_destruction_after", span, Span(0), Span::from_hours(24 * 365))?;
        }
        if let Some(span) = patch.idempotency_window {
            settings.idempotency_window =
                bounded("idempotency_window", span, Span::from_hours(1), Span::from_hours(24 * 7))?;
        }
        self.draft.put(at::settings(), &settings);
        Ok(settings)
    }
}

fn bounded(name: &str, span: Span, least: Span, most: Span) -> Result<Span, Reject> {
    if (least..=most).contains(&span) {
        return Ok(span);
    }
    let (least, most) = (least.0 / 1000, most.0 / 1000);
    Err(Reject::Invalid(format!("`{name}` must be from {least}s to {most}s")))
}
