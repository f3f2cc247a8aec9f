//! Requests that list key versions and change their state.

use access_service::ListPage;
use key_service::{CompromiseReport, VersionDetails};
use model::LifecycleStep;
use model_types::{Action, KeyName, Span, Version};
use pipeline::{ChangeResponse, Error, Page, RequestAttributes, RequestContext};
use serde::{Deserialize, Serialize};

use super::execute::ServiceRequest;
use crate::node::RequestKind;
use crate::services::Services;

/// Lists the key versions.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ListVersions {
    pub name: KeyName,
    pub page: Page,
}

impl ServiceRequest for ListVersions {
    const ACTION: Action = Action::ListVersions;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ListPage<VersionDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.list_versions(context, &self.name, &self.page).await
    }
}

/// Activates a key version.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ActivateVersion {
    pub name: KeyName,
    pub version: Version,
}

impl ServiceRequest for ActivateVersion {
    const ACTION: Action = Action::ActivateVersion;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<VersionDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services
            .keys
            .transition_version(context, &self.name, self.version, LifecycleStep::Activate)
            .await
    }
}

/// Suspends a key version.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SuspendVersion {
    pub name: KeyName,
    pub version: Version,
}

impl ServiceRequest for SuspendVersion {
    const ACTION: Action = Action::SuspendVersion;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<VersionDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services
            .keys
            .transition_version(context, &self.name, self.version, LifecycleStep::Suspend)
            .await
    }
}

/// Disables a key version.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DisableVersion {
    pub name: KeyName,
    pub version: Version,
}

impl ServiceRequest for DisableVersion {
    const ACTION: Action = Action::DisableVersion;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<VersionDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services
            .keys
            .transition_version(context, &self.name, self.version, LifecycleStep::Disable)
            .await
    }
}

/// Enables a key version.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct EnableVersion {
    pub name: KeyName,
    pub version: Version,
}

impl ServiceRequest for EnableVersion {
    const ACTION: Action = Action::EnableVersion;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<VersionDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services
            .keys
            .transition_version(context, &self.name, self.version, LifecycleStep::Enable)
            .await
    }
}

/// Deactivates a key version.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DeactivateVersion {
    pub name: KeyName,
    pub version: Version,
}

impl ServiceRequest for DeactivateVersion {
    const ACTION: Action = Action::DeactivateVersion;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<VersionDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services
            .keys
            .transition_version(context, &self.name, self.version, LifecycleStep::Deactivate)
            .await
    }
}

/// Cancels the scheduled destruction of a key version.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CancelVersionDestruction {
    pub name: KeyName,
    pub version: Version,
}

impl ServiceRequest for CancelVersionDestruction {
    const ACTION: Action = Action::CancelVersionDestruction;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<VersionDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services
            .keys
            .transition_version(context, &self.name, self.version, LifecycleStep::CancelDestruction)
            .await
    }
}

/// Marks a key version as compromised.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CompromiseVersion {
    pub name: KeyName,
    pub version: Version,
    pub report: CompromiseReport,
}

impl ServiceRequest for CompromiseVersion {
    const ACTION: Action = Action::CompromiseVersion;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<VersionDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services
            .keys
            .transition_version(context, &self.name, self.version, self.report.step())
            .await
    }
}

/// Schedules a key version for destruction after a waiting period.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ScheduleVersionDestruction {
    pub name: KeyName,
    pub version: Version,
    pub after: Option<Span>,
    pub force: bool,
}

impl ServiceRequest for ScheduleVersionDestruction {
    const ACTION: Action = Action::ScheduleVersionDestruction;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<VersionDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services
            .keys
            .schedule_version_destruction(
                context,
                (&self.name, self.version),
                self.after,
                self.force,
            )
            .await
    }
}
