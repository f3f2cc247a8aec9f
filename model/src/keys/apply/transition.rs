//! Applies a requested state transition to a key or key version.

use model_types::{Operation, Version};

use crate::keys::apply::write::{check_key_state, check_version_state};
use crate::keys::change::KeyChangeTarget;
use crate::keys::step::LifecycleStep;
use crate::machine::{ApplyContext, ApplyError, Receipt, Reject};

impl ApplyContext<'_> {
    pub(crate) fn step(
        &mut self,
        target: &KeyChangeTarget,
        version: Option<Version>,
        step: &LifecycleStep,
    ) -> Result<Receipt, ApplyError> {
        let mut before = self.load_target(target)?;
        if let LifecycleStep::Compromise { occurred_at: Some(at), .. } = step
            && *at > self.now.plus(crate::CLOCK_JUMP_MAX)
        {
            return Err(Reject::Invalid("`occurred_at` is in the future".into()).into());
        }
        let Some(version) = version else {
            check_key_state(&before, step.operation())?;
            let mut key = before.clone();
            key.lifecycle_mut().apply_step(step, self.now);
            if *step == LifecycleStep::CancelDestruction && self.has_format_7()? {
                key.lifecycle.needs_rotation |= self.has_missed_bulk_rotation(&key)?;
            }
            if key == before {
                return Ok(Receipt::Key(Box::new(key)));
            }
            return self.save_key_with_receipt(crate::view::key_as_of(&self.draft, key, self.now)?);
        };
        check_key_state(&before, Operation::Maintain)?;
        let stored = self.load_version(&before, version)?;
        check_version_state(&stored, step.operation())?;
        let mut next = stored.clone();
        next.lifecycle_mut().apply_step(step, self.now);
        let id = before.id;
        if next != stored {
            next = self.save_version(&before, next)?;
            if *step == LifecycleStep::CancelDestruction && self.has_format_8()? {
                before.lifecycle.transit.make_available(version);
            }
            self.save_key_with_receipt(before)?;
        }
        Ok(Receipt::Version { key: id, version: Box::new(next.without_material()) })
    }
}
