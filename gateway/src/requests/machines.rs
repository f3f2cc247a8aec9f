//! Requests that manage machine identities and their secrets.

use access_service::{ListPage, messages};
use model_types::{Action, Name, TokenId};
use pipeline::{
    ChangeResponse, Error, Page, ReadResponse, RequestAttributes, RequestContext, RequestTarget,
};
use serde::{Deserialize, Serialize};

use super::declare::requests;
use super::execute::ServiceRequest;
use super::sealing::{self, Recipient, SecretOutput};
use crate::services::Services;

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
}

/// Creates a login secret for a machine identity.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CreateMachineSecret {
    pub name: Name,
    pub new: messages::CreateMachineSecret,
    pub recipient: Option<Recipient>,
}

impl ServiceRequest for CreateMachineSecret {
    const ACTION: Action = Action::CreateMachineSecret;
    type Response = ChangeResponse<(TokenId, SecretOutput)>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(RequestTarget::Namespace)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        sealing::check_recipient(&services.keys, self.recipient.as_ref())?;
        let created = services.access.create_secret(context, &self.name, &self.new).await?;
        sealing::seal_credential(created, self.recipient.as_ref(), context)
    }
}
