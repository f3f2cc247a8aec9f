//! Requests that manage the access keys of AWS clients.

use access_service::{CreatedAccessKey, ListPage, XksOptions};
use model_types::{AccessKeyKind, Action};
use pipeline::{ChangeResponse, Error, Page, RequestAttributes, RequestContext, RequestTarget};
use serde::{Deserialize, Serialize};

use super::declare::requests;
use super::execute::ServiceRequest;
use crate::services::Services;

/// Creates an access key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CreateAccessKey {
    pub new: values::CreateAccessKey,
    /// Set for an access key of the External Key Store API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub xks: Option<XksOptions>,
}

impl ServiceRequest for CreateAccessKey {
    const ACTION: Action = Action::CreateAccessKey;
    type Response = ChangeResponse<CreatedAccessKey>;

    fn attributes(&self) -> RequestAttributes {
        super::attributes::grant_attributes(
            RequestTarget::Namespace,
            self.new.roles.as_deref().unwrap_or_default(),
        )
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        let kind = if self.xks.is_some() { AccessKeyKind::Xks } else { AccessKeyKind::Kms };
        let generate = |id, epoch| services.keys.generate_access_key_secret(id, kind, epoch);
        services.access.create_access_key(context, (&self.new, self.xks.as_ref()), generate).await
    }
}

requests! {
    |request, services, context|

    /// Creates temporary credentials that act as the caller's login session.
    CreateSessionAccessKey {
        /// The AWS account id of the namespace in which the credentials are used.
        account: u64,
        name: String,
    } -> ChangeResponse<CreatedAccessKey>,
        on RequestTarget::Namespace,
        services.access.create_session_access_key(context, (request.account, &request.name),
            |id, epoch| services.keys.generate_access_key_secret(id, AccessKeyKind::Kms, epoch));

    /// Lists the access keys of a namespace.
    ListAccessKeys { page: Page } -> ListPage<values::AccessKey>,
        on RequestTarget::Namespace, services.access.list_access_keys(context, &request.page);

    /// Revokes an access key.
    RevokeAccessKey {
        /// The access key's id or its AWS id.
        id: String,
    } -> ChangeResponse<()>,
        on RequestTarget::Namespace, services.access.revoke_access_key(context, &request.id);
}
