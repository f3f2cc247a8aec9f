//! Changes that need no slot: a revocation never does.

use model::{
    AcceptExposure, AmendKey, Asks, CancelKeyDestruction, CancelVersionDestruction, Change,
    DisableKey, DisableVersion, EnableKey, EnableVersion, KeyChange, KeyPatch, LifePatch, Receipt,
    Reject, ScheduleKeyDestruction, ScheduleVersionDestruction, SetPrimary, Step, TakeStep, Target,
    UpdateKey, view,
};
use model_types::limits::REASON_MAX;
use model_types::text::is_plain_line;
use model_types::{KeyName, Operation, Revision, Span, Time, Version};
use pipeline::{ChangeKeys, Changed, Error, Invocation, Sight, TRIES};
use serde::{Deserialize, Serialize};

use super::{Keys, SeenKey, SeenVersion, check, named};

/// Of a compromise.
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

/// Any change of a key, answered with whatever its receipt is.
pub(super) struct Any(pub(super) KeyChange);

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
        invocation: &Invocation,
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
            // What an older format knows is said as it knows it; here and below.
            if life.is_empty() {
                UpdateKey { target, patch }.into()
            } else {
                AmendKey { target, patch, life }.into()
            }
        };
        self.changed_key(read(self.change(invocation, name, &look, &change).await?)?)
    }

    /// Records that the owner keeps the key despite the lost HSMs, restores and recoveries so far.
    pub async fn accept_exposure(
        &self,
        invocation: &Invocation,
        name: &KeyName,
        reason: &str,
    ) -> Result<Changed<SeenKey>, Error> {
        check_reason(reason)?;
        let change = |target| AcceptExposure { target, reason: reason.to_owned() }.into();
        self.changed_key(read(self.change(invocation, name, &|_| Ok(()), &change).await?)?)
    }

    pub async fn set_primary(
        &self,
        invocation: &Invocation,
        name: &KeyName,
        version: Version,
    ) -> Result<Changed<SeenKey>, Error> {
        let change = |target| SetPrimary { target, version }.into();
        self.changed_key(read(self.change(invocation, name, &|_| Ok(()), &change).await?)?)
    }

    pub async fn step_key(
        &self,
        invocation: &Invocation,
        name: &KeyName,
        step: Step,
    ) -> Result<Changed<SeenKey>, Error> {
        self.changed_key(read(self.step(invocation, name, None, step).await?)?)
    }

    pub async fn step_version(
        &self,
        invocation: &Invocation,
        name: &KeyName,
        version: Version,
        step: Step,
    ) -> Result<Changed<SeenVersion>, Error> {
        self.changed_version(read(self.step(invocation, name, Some(version), step).await?)?)
    }

    async fn step(
        &self,
        invocation: &Invocation,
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
        invocation: &Invocation,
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
        invocation: &Invocation,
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

    pub(super) async fn change(
        &self,
        invocation: &Invocation,
        name: &KeyName,
        look: &(dyn Fn(&Sight<'_>) -> Result<(), Error> + Sync),
        change: &(dyn Fn(Target) -> KeyChange + Sync),
    ) -> Result<Changed<Receipt>, Error> {
        let mut revision = invocation.precondition.first();
        for _ in 0..TRIES {
            let (permit, _) = self.lane.facts::<ChangeKeys, _>(invocation, look).await?;
            let change = Any(change(target(invocation, name, revision)));
            match self.lane.propose(invocation, permit, change).await? {
                Err(reject) => revision = Some(meant(invocation, reject)?),
                Ok(done) => return Ok(done),
            }
        }
        Err(Error::RevisionMismatch)
    }
}

fn check_reason(reason: &str) -> Result<(), Error> {
    check::length("reason", reason.len(), REASON_MAX)?;
    if reason.is_empty() || !is_plain_line(reason) {
        return Err(Error::Invalid("`reason` is one line of visible text".into()));
    }
    Ok(())
}

/// It guards against a mistake, so a use that comes between this look and the commit is of no matter.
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

pub(super) fn read<T: model::ReceiptOf>(done: Changed<Receipt>) -> Result<Changed<T>, Error> {
    done.try_map(|receipt| {
        T::read(receipt).map_err(|_| Error::Internal("the receipt is of another change".into()))
    })
}

pub(super) fn target(
    invocation: &Invocation,
    name: &KeyName,
    revision: Option<Revision>,
) -> Target {
    Target { namespace: invocation.namespace.clone(), name: name.clone(), revision }
}

/// The revision that the key has, where the change was refused for another and is meant for this one too.
pub(super) fn meant(invocation: &Invocation, reject: Reject) -> Result<Revision, Error> {
    let Reject::RevisionMismatch { current } = reject else { return Err(reject.into()) };
    if invocation.precondition.holds_for(current) { Ok(current) } else { Err(reject.into()) }
}

/// After a rejection of a change that brings wrapped bytes. It is made anew where somebody else added a
/// version, or a new epoch was activated.
pub(super) fn again(
    invocation: &Invocation,
    reject: Reject,
    revision: &mut Option<Revision>,
) -> Result<Error, Error> {
    if !matches!(reject, Reject::StaleEpoch { .. } | Reject::StaleVersion { .. }) {
        *revision = Some(meant(invocation, reject.clone())?);
    }
    Ok(reject.into())
}
