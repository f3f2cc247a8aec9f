//! Requests that manage aliases.

use access_service::ListPage;
use key_service::AliasCondition;
use model_types::KeyName;
use pipeline::{ChangeResponse, Page, ReadResponse, RequestTarget};

use super::declare::requests;

requests! {
    |request, services, context|

    /// Creates an alias for the key `name`, or moves one to it.
    PutAlias {
        name: KeyName,
        alias: String,
        condition: AliasCondition,
    } -> ChangeResponse<values::Alias>,
        on &request.name,
        services.keys.put_alias(context, (&request.alias, &request.name), request.condition);

    /// Lists the aliases of a namespace or of one key.
    ListAliases {
        key: Option<KeyName>,
        /// Also lists the names of keys, which AWS clients can use as aliases.
        has_key_names: bool,
        page: Page,
    } -> ListPage<values::Alias>,
        on RequestTarget::Namespace,
        services.keys.list_aliases(context, request.key.as_ref(), request.has_key_names,
            &request.page);

    /// Shows the key that an alias refers to.
    ShowAlias { alias: String } -> ReadResponse<values::Alias>,
        on RequestTarget::Namespace, services.keys.show_alias(context, &request.alias);

    /// Deletes an alias.
    DeleteAlias { alias: String } -> ChangeResponse<()>,
        on RequestTarget::Namespace, services.keys.delete_alias(context, &request.alias);
}
