//! The effects of a change to the cluster's settings, which follow from a trial of the change.

use model_types::{Effect, Revision, Scope, Span, Time};

use super::ChangeEffects;
use crate::machine::{ApplyContext, ApplyError};
use crate::{BackupBeforeUse, ClusterChange, Records, StateReadError, view};

/// The settings that protect keys from mistakes. In each field, a lower value protects less.
struct Safeguards {
    is_backup_required: bool,
    is_backup_always_required: bool,
    destruction_after: Span,
    destruction_unused_for: Option<Span>,
}

impl Safeguards {
    fn read(records: &dyn Records) -> Result<Self, StateReadError> {
        Ok(Self {
            is_backup_required: view::backup_before_use(records)?,
            is_backup_always_required: view::backup_before_use_mode(records)?
                == BackupBeforeUse::On,
            destruction_after: view::destruction_after(records)?,
            destruction_unused_for: view::key_settings(records)?.destruction_unused_for,
        })
    }
}

/// A change removes a safeguard if it weakens one of the [`Safeguards`].
pub(super) fn effects(
    records: &dyn Records,
    change: &ClusterChange,
    now: Time,
) -> Result<ChangeEffects, StateReadError> {
    let mut trial = ApplyContext::new(records, Revision(u64::MAX), now);
    match trial.change_cluster(change) {
        Ok(_) => {}
        Err(ApplyError::Rejected(reject)) => {
            return Ok(ChangeEffects { rejection: Some(reject), ..ChangeEffects::default() });
        }
        Err(ApplyError::Unreadable(error)) => return Err(error),
    }
    let before = Safeguards::read(records)?;
    let after = Safeguards::read(&trial.draft)?;
    let is_weaker = (before.is_backup_required && !after.is_backup_required)
        || (before.is_backup_always_required && !after.is_backup_always_required)
        || after.destruction_after < before.destruction_after
        || after.destruction_unused_for < before.destruction_unused_for;
    let effects = is_weaker.then_some((Scope::Cluster, Effect::RemoveSafeguard));
    Ok(ChangeEffects { effects: effects.into_iter().collect(), ..ChangeEffects::default() })
}
