//! Runs scheduled key transitions: activation, deactivation, expiry and version retirement.

use model_types::{KeyId, Operation, Version};

use crate::keys::apply::destroy::DUE_BATCH_SIZE;
use crate::keys::record_keys::ScheduledAction;
use crate::keys::state::{Key, KeyState};
use crate::keys::step::LifecycleStep;
use crate::keys::view;
use crate::machine::{ApplyContext, ApplyError, Receipt};

impl ApplyContext<'_> {
    /// Runs the scheduled key transitions and destructions that are due. Called for each `Tick`
    /// command.
    pub(crate) fn run_scheduled_transitions(&mut self) -> Result<Receipt, ApplyError> {
        let may_destroy = self.advance_erasure_hold()?;
        for (_, id, _) in view::due(&self.draft, ScheduledAction::Date, self.now, DUE_BATCH_SIZE)? {
            self.apply_due_transitions(self.load_key(id)?)?;
        }
        for (_, id, _) in view::due(&self.draft, ScheduledAction::Retire, self.now, DUE_BATCH_SIZE)?
        {
            self.retire(self.load_key(id)?)?;
        }
        for (_, id, version) in
            view::due(&self.draft, ScheduledAction::Material, self.now, DUE_BATCH_SIZE)?
        {
            self.expire_material(id, version)?;
        }
        if may_destroy {
            self.destroy_due()?;
        }
        self.scan_legacy_keys()?;
        Ok(Receipt::Done)
    }

    fn retire(&mut self, mut key: Key) -> Result<(), ApplyError> {
        for _ in 0..DUE_BATCH_SIZE {
            if self.next_retirement(&key)?.is_none_or(|at| at > self.now) {
                break;
            }
            key.lifecycle.retirement.passed += 1;
            let mut stored = self.load_version(&key, Version(key.lifecycle.retirement.passed))?;
            if stored.state != KeyState::Disabled && stored.state.kind().allows(Operation::Disable)
            {
                stored.lifecycle_mut().apply_step(&LifecycleStep::Disable, self.now);
                self.append_key_event(&key, stored.version, "retire_version")?;
                self.save_version(&key, stored)?;
            }
        }
        self.save_key(key).map(drop)
    }

    /// Deletes the imported material of a key version when it expires. If the key has deletion
    /// protection, disables the version instead.
    fn expire_material(&mut self, id: KeyId, version: Version) -> Result<(), ApplyError> {
        let mut key = self.load_key(id)?;
        let mut stored = self.load_version(&key, version)?;
        if !key.deletion_protection
            && let Some(until) = self.held_until(&key, stored.created_at)?
        {
            self.append_key_event(&key, version, "retire_version")?;
            return self.postpone_material_expiry(key, stored, until);
        }
        if let Some(imported) = &mut stored.imported {
            imported.expires_at = None;
        }
        if !key.deletion_protection {
            self.delete_material(id, &mut stored)?;
            stored.lifecycle_mut().refresh_state();
        } else if stored.state.kind().allows(Operation::Disable) {
            stored.lifecycle_mut().apply_step(&LifecycleStep::Disable, self.now);
        }
        self.append_key_event(&key, version, "expire_material")?;
        let stored = self.save_version(&key, stored)?;
        key.lifecycle.awaits_import |= version == key.primary && stored.wrapped.is_none();
        key.lifecycle_mut().refresh_state();
        self.save_key(key).map(drop)
    }
}
