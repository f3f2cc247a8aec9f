//! Changes to a key's metadata and lifecycle state. None uses the HSM, so revocation works while
//! the HSM is down.

use model::{
    AcceptExposure, AmendKey, CancelKeyDestruction, CancelVersionDestruction, Change, DeleteKey,
    DisableKey, DisableVersion, EnableKey, EnableVersion, KeyChange, KeyChangeTarget, KeyPatch,
    LifecyclePatch, LifecycleStep, Receipt, ReleaseName, RestoreName, ScheduleKeyDestruction,
    ScheduleVersionDestruction, SetPrimary, TakeStep, TypedChange, UpdateKey,
};
use model_types::limits::REASON_MAX;
use model_types::text::is_plain_line;
use model_types::{KeyName, Span, Time, Version};
use pipeline::{AuthorizationContext, ChangeKeys, ChangeResponse, Error, RequestContext};
use serde::{Deserialize, Serialize};

use crate::keys::{KeyDetails, KeyService, VersionDetails, check};

/// A caller's report that a key or key version is compromised.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CompromiseReport {
    pub reason: String,
    pub occurred_at: Option<Time>,
}

impl CompromiseReport {
    pub fn step(&self) -> LifecycleStep {
        LifecycleStep::Compromise { occurred_at: self.occurred_at, reason: self.reason.clone() }
    }
}

/// An adapter for proposing any `KeyChange` variant to Raft. The result is the general `Receipt`
/// enum instead of a type specific to the variant.
pub(crate) struct AnyKeyChange(pub(crate) KeyChange);

impl TypedChange for AnyKeyChange {
    type Group = KeyChange;
    type Receipt = Receipt;
}

impl From<AnyKeyChange> for Change {
    fn from(AnyKeyChange(change): AnyKeyChange) -> Self {
        change.into()
    }
}

impl KeyService {
    pub async fn update_key(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        patch: &KeyPatch,
        lifecycle: LifecyclePatch,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        if let Some(description) = &patch.description {
            check::description(description)?;
        }
        check::labels(patch.labels.len())?;
        let read = |authz: &AuthorizationContext<'_>| {
            check::rotation(authz, patch.rotation_period.flatten(), &lifecycle)
        };
        let change = |target| {
            let patch = patch.clone();
            if lifecycle.is_empty() {
                UpdateKey { target, patch }.into()
            } else {
                AmendKey { target, patch, life: lifecycle }.into()
            }
        };
        self.changed_key(typed_response(self.commit_change(request, name, &read, &change).await?)?)
    }

    /// Records that the key's owner wants to keep using the key, although past incidents (a lost
    /// HSM, or a restore or recovery of the cluster) may have exposed it.
    pub async fn accept_exposure(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        reason: &str,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        check_reason(reason)?;
        let change = |target| AcceptExposure { target, reason: reason.to_owned() }.into();
        self.changed_key(typed_response(
            self.commit_change(request, name, &|_| Ok(()), &change).await?,
        )?)
    }

    pub async fn set_primary(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        version: Version,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        let change = |target| SetPrimary { target, version }.into();
        self.changed_key(typed_response(
            self.commit_change(request, name, &|_| Ok(()), &change).await?,
        )?)
    }

    /// Moves a key to another lifecycle state.
    pub async fn transition_key(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        step: LifecycleStep,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        self.changed_key(typed_response(self.transition(request, name, None, step).await?)?)
    }

    /// Moves one key version to another lifecycle state.
    pub async fn transition_version(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        version: Version,
        step: LifecycleStep,
    ) -> Result<ChangeResponse<VersionDetails>, Error> {
        self.changed_version(typed_response(
            self.transition(request, name, Some(version), step).await?,
        )?)
    }

    async fn transition(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        version: Option<Version>,
        step: LifecycleStep,
    ) -> Result<ChangeResponse<Receipt>, Error> {
        if let LifecycleStep::Compromise { reason, .. } = &step {
            check_reason(reason)?;
        }
        let change = |target| match (&step, version) {
            (LifecycleStep::Enable, None) => EnableKey { target }.into(),
            (LifecycleStep::Disable, None) => DisableKey { target }.into(),
            (LifecycleStep::CancelDestruction, None) => CancelKeyDestruction { target }.into(),
            (LifecycleStep::Enable, Some(version)) => EnableVersion { target, version }.into(),
            (LifecycleStep::Disable, Some(version)) => DisableVersion { target, version }.into(),
            (LifecycleStep::CancelDestruction, Some(version)) => {
                CancelVersionDestruction { target, version }.into()
            }
            (step, version) => TakeStep { target, version, step: step.clone() }.into(),
        };
        self.commit_change(request, name, &|_| Ok(()), &change).await
    }

    /// Schedules a key's destruction. Unless `is_forced`, fails if the key was used recently.
    pub async fn schedule_key_destruction(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        after: Option<Span>,
        is_forced: bool,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        request.progress.is_forced = is_forced;
        let change = |target| ScheduleKeyDestruction { target, after }.into();
        self.changed_key(typed_response(
            self.commit_change(request, name, &|_| Ok(()), &change).await?,
        )?)
    }

    /// Schedules a key's destruction and releases its name, as Vault's API does. Fails if the key
    /// was used recently.
    pub async fn delete_key(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        let change = |target| DeleteKey { target }.into();
        self.changed_key(typed_response(
            self.commit_change(request, name, &|_| Ok(()), &change).await?,
        )?)
    }

    /// Lets a new key take the name of a key that is destroyed or scheduled for destruction.
    pub async fn release_name(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        let change = |target| ReleaseName { target }.into();
        self.changed_key(typed_response(
            self.commit_change(request, name, &|_| Ok(()), &change).await?,
        )?)
    }

    /// Gives a key the name back that another key took from it.
    pub async fn restore_name(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        let change = |target| RestoreName { target }.into();
        self.changed_key(typed_response(
            self.commit_change(request, name, &|_| Ok(()), &change).await?,
        )?)
    }

    /// Schedules a key version's destruction. Unless `is_forced`, fails if it was used recently.
    pub async fn schedule_version_destruction(
        &self,
        request: &mut RequestContext,
        (name, version): (&KeyName, Version),
        after: Option<Span>,
        is_forced: bool,
    ) -> Result<ChangeResponse<VersionDetails>, Error> {
        request.progress.is_forced = is_forced;
        let change = |target| ScheduleVersionDestruction { target, version, after }.into();
        self.changed_version(typed_response(
            self.commit_change(request, name, &|_| Ok(()), &change).await?,
        )?)
    }

    pub(crate) async fn commit_change(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        read: &(dyn Fn(&AuthorizationContext<'_>) -> Result<(), Error> + Sync),
        change: &(dyn Fn(KeyChangeTarget) -> KeyChange + Sync),
    ) -> Result<ChangeResponse<Receipt>, Error> {
        let (permit, _) = self.requests.decide::<ChangeKeys, _>(request, read).await?;
        let change = AnyKeyChange(change(target(request, name)));
        match self.requests.propose(request, permit, change).await? {
            Err(reject) => Err(request.handle_rejection(reject)),
            Ok(response) => Ok(response),
        }
    }
}

pub(crate) fn check_reason(reason: &str) -> Result<(), Error> {
    check::length("reason", reason.len(), REASON_MAX)?;
    if reason.is_empty() || !is_plain_line(reason) {
        return Err(Error::invalid_field("reason", "`reason` must be one line of visible text"));
    }
    Ok(())
}

pub(crate) fn typed_response<T: model::ReceiptOf>(
    response: ChangeResponse<Receipt>,
) -> Result<ChangeResponse<T>, Error> {
    response.try_map(|receipt| {
        T::read(receipt)
            .map_err(|_| Error::Internal("the receipt belongs to another kind of change".into()))
    })
}

pub(crate) fn target(request: &RequestContext, name: &KeyName) -> KeyChangeTarget {
    KeyChangeTarget {
        namespace: request.namespace.clone(),
        name: name.clone(),
        revision: request.expected_revision(),
    }
}

/// Identifies `key` for a change that is rejected if the key has changed since it was read.
pub(super) fn at_revision(key: &model::Key) -> KeyChangeTarget {
    KeyChangeTarget {
        namespace: key.namespace.clone(),
        name: key.name.clone(),
        revision: Some(key.revision),
    }
}
