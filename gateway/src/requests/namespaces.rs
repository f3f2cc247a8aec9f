//! Requests that manage namespaces. The request metadata names the namespace to read or change.

use access_service::{ListPage, messages};
use model_types::Action;
use pipeline::{
    ChangeResponse, Error, Page, ReadResponse, RequestAttributes, RequestContext, RequestTarget,
};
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
    type Response = ChangeResponse<messages::Namespace>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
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
    type Response = ListPage<messages::Namespace>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.list_namespaces(context, &self.page).await
    }
}

/// Reads a namespace.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ShowNamespace {}

impl ServiceRequest for ShowNamespace {
    const ACTION: Action = Action::ShowNamespace;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ReadResponse<messages::Namespace>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(RequestTarget::Namespace)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.show_namespace(context).await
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
    type Response = ChangeResponse<messages::Namespace>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(RequestTarget::Namespace)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.update_namespace(context, &self.patch).await
    }
}

/// Freezes a namespace, which blocks its cryptographic operations and all changes but revocations.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct FreezeNamespace {}

impl ServiceRequest for FreezeNamespace {
    const ACTION: Action = Action::FreezeNamespace;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<messages::Namespace>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(RequestTarget::Namespace)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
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
    type Response = ChangeResponse<messages::Namespace>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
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
    type Response = ChangeResponse<()>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.delete_namespace(context).await
    }
}
