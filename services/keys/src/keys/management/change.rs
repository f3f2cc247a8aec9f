//! Changes to a key's metadata and lifecycle state. None uses the HSM, so revocation works while
//! the HSM is down.

use model::{
    AcceptExposure, AmendKey, Asks, CancelKeyDestruction, CancelVersionDestruction, Change,
    DisableKey, DisableVersion, EnableKey, EnableVersion, KeyChange, KeyPatch, LifePatch, Receipt,
    Reject, ScheduleKeyDestruction, ScheduleVersionDestruction, SetPrimary, Step, TakeStep, Target,
    UpdateKey, view,
};
use model_types::limits::REASON_MAX;
use model_types::text::is_plain_line;
use model_types::{KeyName, Operation, Span, Time, Version};
use pipeline::{ChangeKeys, Changed, Error, Invocation, Sight};
use serde::{Deserialize, Serialize};

use crate::keys::{Keys, SeenKey, SeenVersion, check, named};

/// A caller's report that a key or key version is compromised.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Report {
    pub reason: String,
    pub occurred_at: Option<Time>,
}

impl Report {
    pub fn step(&self) -> Step {
        Step::Compromise { occurred_at: self.occurred_at, reason: self.reason.clone() }
    }
}

/// Wraps any key change so that it can be proposed with an untyped result.
pub(crate) struct Any(pub(crate) KeyChange);

impl Asks for Any {
    type Group = KeyChange;
    type Receipt = Receipt;
}

impl From<Any> for Change {
    fn from(Any(change): Any) -> Self {
        change.into()
    }
}

impl Keys {
    pub async fn update_key(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
        patch: &KeyPatch,
        life: LifePatch,
    ) -> Result<Changed<SeenKey>, Error> {
        if let Some(description) = &patch.description {
            check::description(description)?;
        }
        check::labels(patch.labels.len())?;
        let look =
            |sight: &Sight<'_>| check::rotation(sight, patch.rotation_period.flatten(), &life);
        let change = |target| {
            let patch = patch.clone();
            // Use the older command where possible, so that this also works before the state format
            // is upgraded.
            if life.is_empty() {
                UpdateKey { target, patch }.into()
            } else {
                AmendKey { target, patch, life }.into()
            }
        };
        self.changed_key(read(self.change(invocation, name, &look, &change).await?)?)
    }

    /// Records that the key's owner accepts the risk from all HSM losses, restores and recoveries
    /// so far, and keeps using the key.
    pub async fn accept_exposure(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
        reason: &str,
    ) -> Result<Changed<SeenKey>, Error> {
        check_reason(reason)?;
        let change = |target| AcceptExposure { target, reason: reason.to_owned() }.into();
        self.changed_key(read(self.change(invocation, name, &|_| Ok(()), &change).await?)?)
    }

    pub async fn set_primary(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
        version: Version,
    ) -> Result<Changed<SeenKey>, Error> {
        let change = |target| SetPrimary { target, version }.into();
        self.changed_key(read(self.change(invocation, name, &|_| Ok(()), &change).await?)?)
    }

    /// Moves a key to another lifecycle state.
    pub async fn step_key(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
        step: Step,
    ) -> Result<Changed<SeenKey>, Error> {
        self.changed_key(read(self.step(invocation, name, None, step).await?)?)
    }

    /// Moves one key version to another lifecycle state.
    pub async fn step_version(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
        version: Version,
        step: Step,
    ) -> Result<Changed<SeenVersion>, Error> {
        self.changed_version(read(self.step(invocation, name, Some(version), step).await?)?)
    }

    async fn step(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
        version: Option<Version>,
        step: Step,
    ) -> Result<Changed<Receipt>, Error> {
        if let Step::Compromise { reason, .. } = &step {
            check_reason(reason)?;
        }
        let change = |target| match (&step, version) {
            (Step::Enable, None) => EnableKey { target }.into(),
            (Step::Disable, None) => DisableKey { target }.into(),
            (Step::CancelDestruction, None) => CancelKeyDestruction { target }.into(),
            (Step::Enable, Some(version)) => EnableVersion { target, version }.into(),
            (Step::Disable, Some(version)) => DisableVersion { target, version }.into(),
            (Step::CancelDestruction, Some(version)) => {
                CancelVersionDestruction { target, version }.into()
            }
            (step, version) => TakeStep { target, version, step: step.clone() }.into(),
        };
        self.change(invocation, name, &|_| Ok(()), &change).await
    }

    pub async fn schedule_key_destruction(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
        after: Option<Span>,
        is_forced: bool,
    ) -> Result<Changed<SeenKey>, Error> {
        let look = |sight: &Sight<'_>| {
            if is_forced { Ok(()) } else { check_unused(sight, name, None) }
        };
        let change = |target| ScheduleKeyDestruction { target, after }.into();
        self.changed_key(read(self.change(invocation, name, &look, &change).await?)?)
    }

    pub async fn schedule_version_destruction(
        &self,
        invocation: &mut Invocation,
        (name, version): (&KeyName, Version),
        after: Option<Span>,
        is_forced: bool,
    ) -> Result<Changed<SeenVersion>, Error> {
        let look = |sight: &Sight<'_>| {
            if is_forced { Ok(()) } else { check_unused(sight, name, Some(version)) }
        };
        let change = |target| ScheduleVersionDestruction { target, version, after }.into();
        self.changed_version(read(self.change(invocation, name, &look, &change).await?)?)
    }

    pub(crate) async fn change(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
        look: &(dyn Fn(&Sight<'_>) -> Result<(), Error> + Sync),
        change: &(dyn Fn(Target) -> KeyChange + Sync),
    ) -> Result<Changed<Receipt>, Error> {
        let (permit, _) = self.requests.decide::<ChangeKeys, _>(invocation, look).await?;
        let change = Any(change(target(invocation, name)));
        match self.requests.propose(invocation, permit, change).await? {
            Err(reject) => Err(handle_rejection(invocation, reject)),
            Ok(done) => Ok(done),
        }
    }
}

fn check_reason(reason: &str) -> Result<(), Error> {
    check::length("reason", reason.len(), REASON_MAX)?;
    if reason.is_empty() || !is_plain_line(reason) {
        return Err(Error::invalid_field("reason", "`reason` must be one line of visible text"));
    }
    Ok(())
}

/// Rejects the destruction of a recently used key. This only guards against mistakes, so a use
/// between this check and the commit is tolerated.
fn check_unused(sight: &Sight<'_>, name: &KeyName, version: Option<Version>) -> Result<(), Error> {
    let key = named(sight, name)?;
    let of_cluster = view::key_settings(sight)?.destruction_unused_for;
    let usage = match version {
        Some(version) => view::usage(sight, key.id, version)?,
        None => view::key_usage(sight, key.id)?,
    };
    match usage.last.zip(key.life.destruction_unused_for.max(of_cluster)) {
        Some((last, unused))
            if last.plus(unused) > sight.now()
                && key.state.word().allows(Operation::ScheduleDestruction) =>
        {
            Err(Error::InUse { last_used_at: last })
        }
        Some(_) | None => Ok(()),
    }
}

pub(crate) fn read<T: model::ReceiptOf>(done: Changed<Receipt>) -> Result<Changed<T>, Error> {
    done.try_map(|receipt| {
        T::read(receipt)
            .map_err(|_| Error::Internal("the receipt belongs to another kind of change".into()))
    })
}

pub(crate) fn target(invocation: &Invocation, name: &KeyName) -> Target {
    Target {
        namespace: invocation.namespace.clone(),
        name: name.clone(),
        revision: invocation.expected_revision(),
    }
}

/// Converts a rejected key change into an error. Asks for a retry if the change only lost a race with
/// a new key version, a new KEK epoch, or a revision that the caller's precondition also accepts.
pub(crate) fn handle_rejection(invocation: &mut Invocation, reject: Reject) -> Error {
    if let Reject::RevisionMismatch { current } = reject {
        invocation.revision_mismatch(current)
    } else if matches!(reject, Reject::StaleEpoch { .. } | Reject::StaleVersion { .. }) {
        invocation.retry_or(reject.into())
    } else {
        reject.into()
    }
}
