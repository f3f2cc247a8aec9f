//! Requests that manage grants.

use access_service::{GrantFilter, ListPage};
use model_types::{GrantId, KeyName};
use pipeline::{ChangeResponse, Page, ReadResponse, RequestTarget};

use super::declare::requests;

requests! {
    |request, services, context|

    /// Creates a grant on a key.
    CreateGrant { name: KeyName, new: Box<values::CreateGrant> } -> ChangeResponse<values::Grant>,
        on &request.name, services.access.create_grant(context, &request.new);

    /// Lists the grants on a key.
    ListGrants { name: KeyName, filter: GrantFilter, page: Page } -> ListPage<values::Grant>,
        on &request.name, services.access.list_grants(context, &request.filter, &request.page);

    /// Shows a grant.
    ShowGrant { name: KeyName, id: GrantId } -> ReadResponse<values::Grant>,
        on &request.name, services.access.show_grant(context, request.id);

    /// Lists the grants on all keys of a namespace.
    FindGrants { filter: GrantFilter, page: Page } -> ListPage<values::Grant>,
        on RequestTarget::Namespace,
        services.access.find_grants(context, &request.filter, &request.page);

    /// Revokes a grant, no matter who created it.
    RevokeGrant { name: KeyName, id: GrantId } -> ChangeResponse<()>,
        on &request.name, services.access.revoke_grant(context, request.id);

    /// Retires a grant. The caller must be a party to it that may retire it.
    RetireGrant { name: KeyName, id: GrantId } -> ChangeResponse<()>,
        on &request.name, services.access.retire_grant(context, &request.name, request.id);
}
