//! Requests that manage grants.

use access_service::{GrantFilter, ListPage};
use model_types::{Action, GrantId, KeyName};
use pipeline::{
    ChangeResponse, Error, Page, ReadResponse, RequestAttributes, RequestContext, RequestTarget,
};
use serde::{Deserialize, Serialize};

use super::execute::ServiceRequest;
use crate::node::RequestKind;
use crate::services::Services;

/// Creates a grant on a key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CreateGrant {
    pub name: KeyName,
    pub new: Box<values::CreateGrant>,
}

impl ServiceRequest for CreateGrant {
    const ACTION: Action = Action::CreateGrant;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<values::Grant>;

    fn attributes(&self) -> RequestAttributes {
        (&self.name).into()
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.create_grant(context, &self.new).await
    }
}

/// Lists the grants on a key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ListGrants {
    pub name: KeyName,
    pub filter: GrantFilter,
    pub page: Page,
}

impl ServiceRequest for ListGrants {
    const ACTION: Action = Action::ListGrants;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ListPage<values::Grant>;

    fn attributes(&self) -> RequestAttributes {
        (&self.name).into()
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.list_grants(context, &self.filter, &self.page).await
    }
}

/// Shows a grant.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ShowGrant {
    pub name: KeyName,
    pub id: GrantId,
}

impl ServiceRequest for ShowGrant {
    const ACTION: Action = Action::ShowGrant;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ReadResponse<values::Grant>;

    fn attributes(&self) -> RequestAttributes {
        (&self.name).into()
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.show_grant(context, self.id).await
    }
}

/// Lists the grants on all keys of a namespace.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct FindGrants {
    pub filter: GrantFilter,
    pub page: Page,
}

impl ServiceRequest for FindGrants {
    const ACTION: Action = Action::FindGrants;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ListPage<values::Grant>;

    fn attributes(&self) -> RequestAttributes {
        RequestTarget::Namespace.into()
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.find_grants(context, &self.filter, &self.page).await
    }
}

/// Revokes a grant, no matter who created it.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RevokeGrant {
    pub name: KeyName,
    pub id: GrantId,
}

impl ServiceRequest for RevokeGrant {
    const ACTION: Action = Action::RevokeGrant;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<()>;

    fn attributes(&self) -> RequestAttributes {
        (&self.name).into()
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.revoke_grant(context, self.id).await
    }
}

/// Retires a grant. The caller must be a party to it that may retire it.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RetireGrant {
    pub name: KeyName,
    pub id: GrantId,
}

impl ServiceRequest for RetireGrant {
    const ACTION: Action = Action::RetireGrant;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<()>;

    fn attributes(&self) -> RequestAttributes {
        (&self.name).into()
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.retire_grant(context, &self.name, self.id).await
    }
}
