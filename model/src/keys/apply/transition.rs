//! Applies a requested state transition to a key or key version.

use model_types::{Operation, Version};

use crate::keys::apply::write::{allowed, version_allowed};
use crate::keys::change::Target;
use crate::keys::step::Step;
use crate::machine::{Applying, Receipt, Records, Reject, Stop};

impl<R: Records> Applying<'_, R> {
    pub(crate) fn step(
        &mut self,
        target: &Target,
        version: Option<Version>,
        step: &Step,
    ) -> Result<Receipt, Stop> {
        let before = self.target(target)?;
        if let Step::Compromise { occurred_at: Some(at), .. } = step
            && *at > self.now.plus(crate::MAX_JUMP)
        {
            return Err(Reject::Invalid("`occurred_at` is in the future".into()).into());
        }
        let Some(version) = version else {
            allowed(&before, step.operation())?;
            let mut key = before.clone();
            key.standing().take(step, self.now);
            if key == before {
                return Ok(Receipt::Key(Box::new(key)));
            }
            return self.changed(key.at(self.now));
        };
        allowed(&before, Operation::Maintain)?;
        let held = self.version_of(&before, version)?;
        version_allowed(&held, step.operation())?;
        let mut next = held.clone();
        next.standing().take(step, self.now);
        let id = before.id;
        if next != held {
            next = self.version_changed(&before, next)?;
            self.changed(before)?;
        }
        Ok(Receipt::Version { key: id, version: Box::new(next.without_bytes()) })
    }
}
