//! Requests that manage namespaces. The request metadata names the namespace to read or change.

use access_service::{ListPage, messages};
use pipeline::{ChangeResponse, Page, ReadResponse, RequestTarget};

use super::declare::requests;

requests! {
    |request, services, context|

    /// Creates a namespace.
    CreateNamespace { new: messages::CreateNamespace } -> ChangeResponse<messages::Namespace>,
        on RequestTarget::Cluster, services.access.create_namespace(context, &request.new);

    /// Lists the namespaces.
    ListNamespaces { page: Page } -> ListPage<messages::Namespace>,
        on RequestTarget::Cluster, services.access.list_namespaces(context, &request.page);

    /// Reads a namespace.
    ShowNamespace {} -> ReadResponse<messages::Namespace>,
        on RequestTarget::Namespace,
        services.access.show_namespace(context);

    /// Updates a namespace.
    UpdateNamespace { patch: messages::UpdateNamespace } -> ChangeResponse<messages::Namespace>,
        on RequestTarget::Namespace,
        services.access.update_namespace(context, &request.patch);

    /// Freezes a namespace, which blocks its cryptographic operations and all changes but revocations.
    FreezeNamespace {} -> ChangeResponse<messages::Namespace>,
        on RequestTarget::Namespace,
        services.access.freeze_namespace(context, true);

    /// Unfreezes a namespace.
    ThawNamespace {} -> ChangeResponse<messages::Namespace>,
        on RequestTarget::Cluster, services.access.freeze_namespace(context, false);

    /// Deletes a namespace.
    DeleteNamespace {} -> ChangeResponse<()>,
        on RequestTarget::Cluster, services.access.delete_namespace(context);
}
