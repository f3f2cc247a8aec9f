//! Requests that manage machine identities and their secrets.

use access_service::{ListPage, messages};
use model_types::{Name, TokenId};
use pipeline::{ChangeResponse, Page, ReadResponse, RequestTarget};

use super::declare::requests;
use super::sealing::{self, Recipient, SecretOutput};

requests! {
    |request, services, context|

    /// Creates a machine identity, which is a workload that logs in with a secret.
    CreateMachine { new: messages::CreateMachine } -> ChangeResponse<messages::Machine>,
        on RequestTarget::Namespace,
        services.access.create_machine(context, &request.new);

    /// Lists the machine identities (workloads that log in with a secret).
    ListMachines { page: Page } -> ListPage<messages::Machine>,
        on RequestTarget::Namespace,
        services.access.list_machines(context, &request.page);

    /// Reads a machine identity (a workload that logs in with a secret).
    ShowMachine { name: Name } -> ReadResponse<messages::Machine>,
        on RequestTarget::Namespace,
        services.access.show_machine(context, &request.name);

    /// Revokes a machine identity, with its secrets, sessions and role bindings.
    RevokeMachine { name: Name } -> ChangeResponse<()>,
        on RequestTarget::Namespace,
        services.access.revoke_machine(context, &request.name);

    /// Revokes a login secret of a machine identity.
    RevokeMachineSecret { name: Name, id: TokenId } -> ChangeResponse<()>,
        on RequestTarget::Namespace,
        services.access.revoke_secret(context, &request.name, request.id);

    /// Creates a login secret for a machine identity.
    CreateMachineSecret {
        name: Name,
        new: messages::CreateMachineSecret,
        recipient: Option<Recipient>,
    } -> ChangeResponse<(TokenId, SecretOutput)>,
        on RequestTarget::Namespace,
        async {
            let recipient = request.recipient.as_ref();
            sealing::check_recipient(&services.keys, recipient)?;
            let created = services.access.create_secret(context, &request.name, &request.new);
            sealing::seal_credential(created.await?, recipient, context)
        };
}
