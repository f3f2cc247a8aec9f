//! Requests that manage namespaces. The request metadata names the namespace to read or change.

use access_service::{Listed, messages};
use model_types::Action;
use pipeline::{About, Changed, Error, Invocation, Page, Place, Seen};
use serde::{Deserialize, Serialize};

use super::execute::ServiceRequest;
use crate::node::RequestKind;
use crate::services::Services;

/// Creates a namespace.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CreateNamespace {
    pub new: messages::CreateNamespace,
}

impl ServiceRequest for CreateNamespace {
    const ACTION: Action = Action::CreateNamespace;
    const KIND: RequestKind = RequestKind::Change;
    type Response = Changed<messages::Namespace>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut Invocation,
    ) -> Result<Self::Response, Error> {
        services.access.create_namespace(context, &self.new).await
    }
}

/// Lists the namespaces.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ListNamespaces {
    pub page: Page,
}

impl ServiceRequest for ListNamespaces {
    const ACTION: Action = Action::ListNamespaces;
    const KIND: RequestKind = RequestKind::Read;
    type Response = Listed<messages::Namespace>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut Invocation,
    ) -> Result<Self::Response, Error> {
        services.access.namespaces(context, &self.page).await
    }
}

/// Reads a namespace.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ShowNamespace {}

impl ServiceRequest for ShowNamespace {
    const ACTION: Action = Action::ShowNamespace;
    const KIND: RequestKind = RequestKind::Read;
    type Response = Seen<messages::Namespace>;

    fn about(&self) -> About {
        About::from(Place::Namespace)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut Invocation,
    ) -> Result<Self::Response, Error> {
        services.access.namespace(context).await
    }
}

/// Updates a namespace.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct UpdateNamespace {
    pub patch: messages::UpdateNamespace,
}

impl ServiceRequest for UpdateNamespace {
    const ACTION: Action = Action::UpdateNamespace;
    const KIND: RequestKind = RequestKind::Change;
    type Response = Changed<messages::Namespace>;

    fn about(&self) -> About {
        About::from(Place::Namespace)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut Invocation,
    ) -> Result<Self::Response, Error> {
        services.access.update_namespace(context, &self.patch).await
    }
}

/// Freezes a namespace.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct FreezeNamespace {}

impl ServiceRequest for FreezeNamespace {
    const ACTION: Action = Action::FreezeNamespace;
    const KIND: RequestKind = RequestKind::Change;
    type Response = Changed<messages::Namespace>;

    fn about(&self) -> About {
        About::from(Place::Namespace)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut Invocation,
    ) -> Result<Self::Response, Error> {
        services.access.freeze_namespace(context, true).await
    }
}

/// Unfreezes a namespace.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ThawNamespace {}

impl ServiceRequest for ThawNamespace {
    const ACTION: Action = Action::ThawNamespace;
    const KIND: RequestKind = RequestKind::Change;
    type Response = Changed<messages::Namespace>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut Invocation,
    ) -> Result<Self::Response, Error> {
        services.access.freeze_namespace(context, false).await
    }
}

/// Deletes a namespace.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DeleteNamespace {}

impl ServiceRequest for DeleteNamespace {
    const ACTION: Action = Action::DeleteNamespace;
    const KIND: RequestKind = RequestKind::Change;
    type Response = Changed<()>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut Invocation,
    ) -> Result<Self::Response, Error> {
        services.access.delete_namespace(context).await
    }
}
