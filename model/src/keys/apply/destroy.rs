//! Schedules and carries out the destruction of keys and key versions.

use model_types::{KeyId, Operation, Span, Time, Version};

use crate::keys::apply::write::allowed;
use crate::keys::change::Target;
use crate::keys::record_keys::{self as at, Due, WHOLE};
use crate::keys::state::{Key, KeyState};
use crate::keys::step::Step;
use crate::keys::view;
use crate::machine::{Applying, Receipt, Records, Reject, Stop};

/// The maximum number of entries that one `Tick` command processes from each schedule queue.
pub(crate) const DUE_AT_ONCE: usize = 64;

impl<R: Records> Applying<'_, R> {
    /// Schedules the destruction of one version, or of the whole key if `version` is `None`.
    pub(crate) fn schedule_destruction(
        &mut self,
        target: &Target,
        version: Option<Version>,
        after: Option<Span>,
    ) -> Result<Receipt, Stop> {
        let key = self.target(target)?;
        if version.is_none() {
            allowed(&key, Operation::ScheduleDestruction)?;
        }
        if key.deletion_protection {
            let why = "the key's deletion protection is on: turn it off first";
            return Err(Reject::WrongState(why.into()).into());
        }
        let at = self.destruction_time(after)?;
        // The expected revision was checked above. Applying due transitions may have changed it
        // since, so do not check it again.
        let target = Target { revision: None, ..target.clone() };
        self.step(&target, version, &Step::ScheduleDestruction { at })
    }

    fn destruction_time(&self, after: Option<Span>) -> Result<Time, Stop> {
        let least = crate::cluster::view::settings(&self.draft)?.min_destruction_after;
        let after = after.unwrap_or(least);
        if after < least {
            let seconds = least.0 / 1000;
            return Err(Reject::Invalid(format!("`after` must be at least {seconds}s")).into());
        }
        Ok(self.now.plus(after))
    }

    /// Destroys the keys and versions whose waiting period has ended, removing their wrapped
    /// material from the state.
    pub(crate) fn destroy_due(&mut self) -> Result<(), Stop> {
        for kind in [Due::DestroyKey, Due::DestroyVersion] {
            for (_, id, version) in view::due(&self.draft, kind, self.now, DUE_AT_ONCE)? {
                let key = self.key_of(id)?;
                if version == WHOLE {
                    self.append_about(&key, WHOLE, "destroy_key")?;
                    self.destroy_key(id)?;
                } else {
                    self.append_about(&key, version, "destroy_version")?;
                    self.destroy_version(&key, version)?;
                    self.changed(key)?;
                }
            }
        }
        Ok(())
    }

    pub(crate) fn destroy_key(&mut self, id: KeyId) -> Result<(), Stop> {
        let key = Key { state: KeyState::Destroyed { at: self.now }, ..self.key_of(id)? };
        for version in 1..=key.latest().0 {
            self.destroy_version(&key, Version(version))?;
        }
        let key = self.revised(key)?;
        // Remove temporary import keys completely: nothing refers to them, and their number is
        // unbounded.
        if key.is_import_key() {
            self.draft.remove(at::version(id, Version::FIRST));
            self.draft.remove(at::key_name(id));
            self.draft.remove(at::key(&key.namespace, &key.name));
        }
        Ok(())
    }

    pub(crate) fn destroy_version(&mut self, key: &Key, version: Version) -> Result<(), Stop> {
        let mut held = self.version_of(key, version)?;
        if held.state.destroyed_at().is_none() {
            self.delete_material(key.id, &mut held)?;
            self.remove_chain(key.id, version)?;
            held.state = KeyState::Destroyed { at: self.now };
            self.version_changed(key, held)?;
        }
        Ok(())
    }
}
