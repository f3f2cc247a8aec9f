//! Requests that manage machine identities and their secrets.

use access_service::{ListPage, messages};
use model_types::{Action, Name, TokenId};
use pipeline::{
    ChangeResponse, Error, Page, ReadResponse, RequestAttributes, RequestContext, RequestTarget,
};
use serde::{Deserialize, Serialize};

use super::execute::ServiceRequest;
use super::sealing::{self, Recipient, SecretOutput};
use crate::node::RequestKind;
use crate::services::Services;

/// Creates a machine identity, which is a workload that logs in with a secret.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CreateMachine {
    pub new: messages::CreateMachine,
}

impl ServiceRequest for CreateMachine {
    const ACTION: Action = Action::CreateMachine;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<messages::Machine>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(RequestTarget::Namespace)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.create_machine(context, &self.new).await
    }
}

/// Lists the machine identities (workloads that log in with a secret).
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ListMachines {
    pub page: Page,
}

impl ServiceRequest for ListMachines {
    const ACTION: Action = Action::ListMachines;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ListPage<messages::Machine>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(RequestTarget::Namespace)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.list_machines(context, &self.page).await
    }
}

/// Reads a machine identity (a workload that logs in with a secret).
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ShowMachine {
    pub name: Name,
}

impl ServiceRequest for ShowMachine {
    const ACTION: Action = Action::ShowMachine;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ReadResponse<messages::Machine>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(RequestTarget::Namespace)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.show_machine(context, &self.name).await
    }
}

/// Revokes a machine identity, with its secrets, sessions and role bindings.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RevokeMachine {
    pub name: Name,
}

impl ServiceRequest for RevokeMachine {
    const ACTION: Action = Action::RevokeMachine;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<()>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(RequestTarget::Namespace)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.revoke_machine(context, &self.name).await
    }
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
    const KIND: RequestKind = RequestKind::Change;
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

/// Revokes a login secret of a machine identity.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RevokeMachineSecret {
    pub name: Name,
    pub id: TokenId,
}

impl ServiceRequest for RevokeMachineSecret {
    const ACTION: Action = Action::RevokeMachineSecret;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<()>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(RequestTarget::Namespace)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.revoke_secret(context, &self.name, self.id).await
    }
}
