//! Requests that manage the access keys of AWS clients.

use access_service::{CreatedAccessKey, ListPage, XksOptions};
use model_types::AccessKeyKind;
use pipeline::{ChangeResponse, Page, RequestTarget};

use super::attributes::grant_attributes;
use super::declare::requests;

requests! {
    |request, services, context|

    /// Creates an access key.
    CreateAccessKey {
        new: values::CreateAccessKey,
        /// Set for an access key of the External Key Store API.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        xks: Option<XksOptions>,
    } -> ChangeResponse<CreatedAccessKey>,
        on grant_attributes(RequestTarget::Namespace,
            request.new.roles.as_deref().unwrap_or_default()),
        services.access.create_access_key(context, (&request.new, request.xks.as_ref()),
            |id, epoch| services.keys.generate_access_key_secret(id, request.kind(), epoch));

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

impl CreateAccessKey {
    fn kind(&self) -> AccessKeyKind {
        if self.xks.is_some() { AccessKeyKind::Xks } else { AccessKeyKind::Kms }
    }
}
