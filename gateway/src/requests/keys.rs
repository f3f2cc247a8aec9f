//! Requests that create, read and change keys.

use access_service::ListPage;
use key_service::{CompromiseReport, KeyDetails, KeyFilter, NewKey};
use model::{KeyPatch, LifecyclePatch, LifecycleStep};
use model_types::{Action, KeyName, Span, Version};
use pipeline::{ChangeResponse, Error, Page, ReadResponse, RequestAttributes, RequestContext};
use serde::{Deserialize, Serialize};

use super::attributes::creation_attributes;
use super::execute::ServiceRequest;
use crate::node::RequestKind;
use crate::services::Services;

/// Creates a key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CreateKey {
    pub new: NewKey,
}

impl ServiceRequest for CreateKey {
    const ACTION: Action = Action::CreateKey;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<KeyDetails>;

    fn attributes(&self) -> RequestAttributes {
        creation_attributes(&self.new)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.create_key(context, &self.new).await
    }
}

/// Lists the keys.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ListKeys {
    pub filter: KeyFilter,
    pub page: Page,
}

impl ServiceRequest for ListKeys {
    const ACTION: Action = Action::ListKeys;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ListPage<KeyDetails>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.list_keys(context, &self.filter, &self.page).await
    }
}

/// Reads the metadata of a key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ShowKey {
    pub name: KeyName,
}

impl ServiceRequest for ShowKey {
    const ACTION: Action = Action::ShowKey;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ReadResponse<KeyDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        let remains = |key| async move { services.cluster.overview.residual_copies(&key).await };
        services.keys.show_key(context, &self.name, remains).await
    }
}

/// Changes a key's settings. If `accept_exposure` is set, it instead records that the owner accepts
/// the risk that a lost HSM can unwrap the key. That is not a separate `Action`, because nodes of
/// release 0.2.0 could not decode a new variant in the log.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct UpdateKey {
    pub name: KeyName,
    pub patch: KeyPatch,
    pub life: LifecyclePatch,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accept_exposure: Option<String>,
}

impl ServiceRequest for UpdateKey {
    const ACTION: Action = Action::UpdateKey;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<KeyDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        match &self.accept_exposure {
            Some(reason) => services.keys.accept_exposure(context, &self.name, reason).await,
            None => services.keys.update_key(context, &self.name, &self.patch, self.life).await,
        }
    }
}

/// Adds a key version. It becomes the primary version unless `stage` is set.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RotateKey {
    pub name: KeyName,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stage: bool,
}

impl ServiceRequest for RotateKey {
    const ACTION: Action = Action::RotateKey;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<KeyDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        let keys = &services.keys;
        if self.stage {
            keys.stage_version(context, &self.name).await
        } else {
            keys.rotate_key(context, &self.name).await
        }
    }
}

/// Makes a key version the primary version.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SetPrimary {
    pub name: KeyName,
    pub version: Version,
}

impl ServiceRequest for SetPrimary {
    const ACTION: Action = Action::SetPrimary;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<KeyDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.set_primary(context, &self.name, self.version).await
    }
}

/// Activates a key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ActivateKey {
    pub name: KeyName,
}

impl ServiceRequest for ActivateKey {
    const ACTION: Action = Action::ActivateKey;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<KeyDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.transition_key(context, &self.name, LifecycleStep::Activate).await
    }
}

/// Suspends a key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SuspendKey {
    pub name: KeyName,
}

impl ServiceRequest for SuspendKey {
    const ACTION: Action = Action::SuspendKey;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<KeyDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.transition_key(context, &self.name, LifecycleStep::Suspend).await
    }
}

/// Disables a key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DisableKey {
    pub name: KeyName,
}

impl ServiceRequest for DisableKey {
    const ACTION: Action = Action::DisableKey;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<KeyDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.transition_key(context, &self.name, LifecycleStep::Disable).await
    }
}

/// Enables a key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct EnableKey {
    pub name: KeyName,
}

impl ServiceRequest for EnableKey {
    const ACTION: Action = Action::EnableKey;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<KeyDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.transition_key(context, &self.name, LifecycleStep::Enable).await
    }
}

/// Deactivates a key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DeactivateKey {
    pub name: KeyName,
}

impl ServiceRequest for DeactivateKey {
    const ACTION: Action = Action::DeactivateKey;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<KeyDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.transition_key(context, &self.name, LifecycleStep::Deactivate).await
    }
}

/// Cancels the scheduled destruction of a key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CancelKeyDestruction {
    pub name: KeyName,
}

impl ServiceRequest for CancelKeyDestruction {
    const ACTION: Action = Action::CancelKeyDestruction;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<KeyDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.transition_key(context, &self.name, LifecycleStep::CancelDestruction).await
    }
}

/// Marks a key as compromised.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CompromiseKey {
    pub name: KeyName,
    pub report: CompromiseReport,
}

impl ServiceRequest for CompromiseKey {
    const ACTION: Action = Action::CompromiseKey;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<KeyDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.transition_key(context, &self.name, self.report.step()).await
    }
}

/// Schedules a key for destruction after a waiting period.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ScheduleKeyDestruction {
    pub name: KeyName,
    pub after: Option<Span>,
    pub force: bool,
}

impl ServiceRequest for ScheduleKeyDestruction {
    const ACTION: Action = Action::ScheduleKeyDestruction;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<KeyDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.schedule_key_destruction(context, &self.name, self.after, self.force).await
    }
}
