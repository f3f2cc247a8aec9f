//! Runs scheduled key transitions: activation, deactivation, expiry and version retirement.

use model_types::{KeyId, Operation, Version};

use crate::keys::apply::destroy::DUE_AT_ONCE;
use crate::keys::record_keys::Due;
use crate::keys::state::{Key, KeyState};
use crate::keys::step::Step;
use crate::keys::view;
use crate::machine::{Applying, Receipt, Records, Stop};

impl<R: Records> Applying<'_, R> {
    /// Runs the scheduled key transitions and destructions that are due. Called for each `Tick`
    /// command.
    pub(crate) fn do_what_is_due(&mut self) -> Result<Receipt, Stop> {
        for (_, id, _) in view::due(&self.draft, Due::Date, self.now, DUE_AT_ONCE)? {
            self.take_dates(self.key_of(id)?)?;
        }
        for (_, id, _) in view::due(&self.draft, Due::Retire, self.now, DUE_AT_ONCE)? {
            self.retire(self.key_of(id)?)?;
        }
        for (_, id, version) in view::due(&self.draft, Due::Material, self.now, DUE_AT_ONCE)? {
            self.expire_material(id, version)?;
        }
        self.destroy_due()?;
        self.sweep_uncounted()?;
        Ok(Receipt::Done)
    }

    fn retire(&mut self, mut key: Key) -> Result<(), Stop> {
        for _ in 0..DUE_AT_ONCE {
            if self.next_retirement(&key)?.is_none_or(|at| at > self.now) {
                break;
            }
            key.life.retirement.passed += 1;
            let mut held = self.version_of(&key, Version(key.life.retirement.passed))?;
            if held.state != KeyState::Disabled && held.state.word().allows(Operation::Disable) {
                held.standing().take(&Step::Disable, self.now);
                self.append_about(&key, held.version, "retire_version")?;
                self.version_changed(&key, held)?;
            }
        }
        self.revised(key).map(drop)
    }

    /// Deletes a version's expired imported material. With deletion protection, disables the
    /// version instead.
    fn expire_material(&mut self, id: KeyId, version: Version) -> Result<(), Stop> {
        let mut key = self.key_of(id)?;
        let mut held = self.version_of(&key, version)?;
        if let Some(imported) = &mut held.imported {
            imported.expires_at = None;
        }
        if !key.deletion_protection {
            self.delete_material(id, &mut held)?;
            held.standing().settle();
        } else if held.state.word().allows(Operation::Disable) {
            held.standing().take(&Step::Disable, self.now);
        }
        self.append_about(&key, version, "expire_material")?;
        let held = self.version_changed(&key, held)?;
        key.life.awaits_import |= version == key.primary && held.wrapped.is_none();
        key.standing().settle();
        self.revised(key).map(drop)
    }
}
