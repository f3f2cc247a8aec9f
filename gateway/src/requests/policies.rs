//! Requests that manage role bindings and Cedar policies, and explain access decisions.

use access_service::{AccessService, ListPage, messages};
use model_types::{Action, BindingId, Name, TokenRole};
use pipeline::{
    ChangeResponse, Error, Page, ReadResponse, RequestAttributes, RequestContext, RequestTarget,
};
use serde::{Deserialize, Serialize};

use super::attributes::grant_attributes;
use super::execute::ServiceRequest;
use crate::node::RequestKind;
use crate::services::Services;

/// Creates a role binding.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CreateBinding {
    pub place: RequestTarget,
    pub new: messages::CreateBinding,
}

impl ServiceRequest for CreateBinding {
    const ACTION: Action = Action::CreateBinding;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<messages::Binding>;

    fn attributes(&self) -> RequestAttributes {
        grant_attributes(self.place.clone(), &[self.new.role])
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.create_binding(context, &self.new).await
    }
}

/// Lists the role bindings.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ListBindings {
    pub place: RequestTarget,
    pub subject: Option<String>,
    pub role: Option<TokenRole>,
    pub page: Page,
}

impl ServiceRequest for ListBindings {
    const ACTION: Action = Action::ListBindings;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ListPage<messages::Binding>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.place)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services
            .access
            .list_bindings(context, (self.subject.as_deref(), self.role), &self.page)
            .await
    }
}

/// Deletes a role binding.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DeleteBinding {
    pub place: RequestTarget,
    pub id: BindingId,
}

impl ServiceRequest for DeleteBinding {
    const ACTION: Action = Action::DeleteBinding;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<()>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.place)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.delete_binding(context, self.id).await
    }
}

/// Creates or replaces a policy. The `bool` in the response is true if it was created.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct PutPolicy {
    pub place: RequestTarget,
    pub id: Name,
    pub new: messages::PutPolicy,
}

impl ServiceRequest for PutPolicy {
    const ACTION: Action = Action::PutPolicy;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<(messages::Policy, bool)>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.place)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.put_policy(context, &self.id, &self.new).await
    }
}

/// Lists the Cedar access policies.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ListPolicies {
    pub place: RequestTarget,
    pub page: Page,
}

impl ServiceRequest for ListPolicies {
    const ACTION: Action = Action::ListPolicies;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ListPage<messages::Policy>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.place)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.list_policies(context, &self.page).await
    }
}

/// Reads a Cedar access policy.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ShowPolicy {
    pub place: RequestTarget,
    pub id: Name,
}

impl ServiceRequest for ShowPolicy {
    const ACTION: Action = Action::ShowPolicy;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ReadResponse<messages::Policy>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.place)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.show_policy(context, &self.id).await
    }
}

/// Deletes a Cedar access policy.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DeletePolicy {
    pub place: RequestTarget,
    pub id: Name,
}

impl ServiceRequest for DeletePolicy {
    const ACTION: Action = Action::DeletePolicy;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<()>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.place)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.delete_policy(context, &self.id).await
    }
}

/// Reads the Cedar schema that policies are validated against.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ShowPolicySchema {}

impl ServiceRequest for ShowPolicySchema {
    const ACTION: Action = Action::ShowPolicySchema;
    const KIND: RequestKind = RequestKind::Read;
    type Response = messages::PolicySchema;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.policy_schema(context).await
    }
}

/// Evaluates proposed policies against requests from the audit log.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct TestPolicy {
    pub place: RequestTarget,
    pub asked: messages::TestPolicy,
}

impl ServiceRequest for TestPolicy {
    const ACTION: Action = Action::TestPolicy;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ReadResponse<messages::PolicyTest>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.place)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services
            .access
            .test_policies(context, &self.asked, |permit, newest| {
                services.audit.recent_entries(permit, newest, AccessService::is_replayable)
            })
            .await
    }
}

/// Explains why an action would be permitted or denied.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Explain {
    pub place: RequestTarget,
    pub asked: Box<messages::Explain>,
}

impl ServiceRequest for Explain {
    const ACTION: Action = Action::Explain;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ReadResponse<messages::Explanation>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.place)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.explain(context, &self.asked).await
    }
}

/// Lists the principals that may perform an action.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct WhoCan {
    pub place: RequestTarget,
    pub asked: Box<messages::WhoCan>,
}

impl ServiceRequest for WhoCan {
    const ACTION: Action = Action::WhoCan;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ReadResponse<messages::Permitted>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.place)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.who_can(context, &self.asked).await
    }
}
