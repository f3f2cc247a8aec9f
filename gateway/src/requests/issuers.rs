//! Requests that manage the trusted issuers of JWTs and client certificates.

use access_service::{ListPage, messages};
use model_types::{Action, Name};
use pipeline::{ChangeResponse, Error, Page, ReadResponse, RequestContext};
use serde::{Deserialize, Serialize};

use super::execute::ServiceRequest;
use crate::node::RequestKind;
use crate::services::Services;

/// Creates or replaces a trusted identity provider or CA. The `bool` in the response is true if it
/// was created.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct PutIssuer {
    pub name: Name,
    pub asked: Box<messages::PutIssuer>,
    #[serde(default, skip_serializing_if = "messages::IssuerOptions::is_default")]
    pub options: messages::IssuerOptions,
}

impl ServiceRequest for PutIssuer {
    const ACTION: Action = Action::PutIssuer;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<(messages::Issuer, bool)>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.put_issuer(context, &self.name, &self.asked, &self.options).await
    }
}

/// Lists the trusted identity providers and CAs.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ListIssuers {
    pub page: Page,
}

impl ServiceRequest for ListIssuers {
    const ACTION: Action = Action::ListIssuers;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ListPage<messages::Issuer>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.list_issuers(context, &self.page).await
    }
}

/// Reads the configuration of a trusted identity provider or CA.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ShowIssuer {
    pub name: Name,
}

impl ServiceRequest for ShowIssuer {
    const ACTION: Action = Action::ShowIssuer;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ReadResponse<messages::Issuer>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.show_issuer(context, &self.name).await
    }
}

/// Reports whether an issuer's configuration would accept a credential.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CheckIssuer {
    pub name: Name,
    pub credential: messages::CheckCredential,
}

impl ServiceRequest for CheckIssuer {
    const ACTION: Action = Action::CheckIssuer;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ReadResponse<messages::CredentialCheck>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.check_credential(context, &self.name, &self.credential).await
    }
}

/// Fetches an issuer's signing keys again.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RefreshIssuer {
    pub name: Name,
}

impl ServiceRequest for RefreshIssuer {
    const ACTION: Action = Action::RefreshIssuer;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<messages::Issuer>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.refresh_issuer(context, &self.name).await
    }
}

/// Removes a trusted identity provider or CA.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DeleteIssuer {
    pub name: Name,
}

impl ServiceRequest for DeleteIssuer {
    const ACTION: Action = Action::DeleteIssuer;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<()>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.delete_issuer(context, &self.name).await
    }
}
