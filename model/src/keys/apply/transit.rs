//! Creates and updates keys with the properties of Vault's transit API.

use model_types::{Operation, Version};

use crate::keys::change::{KeyChangeTarget, PutTransitKey};
use crate::keys::lifecycle::LifecyclePatch;
use crate::keys::step::LifecycleStep;
use crate::machine::{ApplyContext, ApplyError, Receipt, Reject};

impl ApplyContext<'_> {
    pub(crate) fn put_transit_key(&mut self, it: &PutTransitKey) -> Result<Receipt, ApplyError> {
        let (mut key, latest) = match &it.new {
            Some(new) => (self.register_key(new, &LifecyclePatch::default())?, 0),
            None => {
                let key = self.load_target_for(&it.target, Operation::Maintain)?;
                let latest = key.latest().0;
                (key, latest)
            }
        };
        let are_next = it.versions.iter().zip(latest + 1..).all(|(it, next)| it.version.0 == next);
        if !are_next || (it.versions.is_empty() && it.new.is_some()) {
            return Err(Reject::StaleVersion { current: Version(latest) }.into());
        }
        key.lifecycle.transit = it.transit;
        for version in &it.versions {
            super::objects::check_may_add_version(&key)?;
            self.add_version(key.id, version.clone())?;
        }
        if let Some(last) = it.versions.last() {
            key.lifecycle.latest = Some(last.version);
            key.make_primary(last.version);
            key.schedule_rotation(self.now);
        }
        let key = self.save_key(key)?;
        let target = KeyChangeTarget { revision: None, ..it.target.clone() };
        if let Some(first_kept) = it.destroy_before {
            let step = LifecycleStep::ScheduleDestruction { at: self.destruction_time(None)? };
            for version in (1..first_kept.0).map(Version) {
                let state = self.load_version(&key, version)?.state.kind();
                if state.allows(Operation::ScheduleDestruction) {
                    self.step(&target, Some(version), &step)?;
                }
            }
        }
        self.update_key(&target, &it.patch, &it.life)
    }
}
