//! Requests that manage role bindings and Cedar policies, and explain access decisions.

use access_service::{AccessService, ListPage, messages};
use model_types::{BindingId, Name, TokenRole};
use pipeline::{ChangeResponse, Page, ReadResponse, RequestTarget};

use super::attributes::grant_attributes;
use super::declare::requests;

requests! {
    |request, services, context|

    /// Creates a role binding.
    CreateBinding {
        place: RequestTarget,
        new: messages::CreateBinding,
    } -> ChangeResponse<messages::Binding>,
        on grant_attributes(request.place.clone(), &[request.new.role]),
        services.access.create_binding(context, &request.new);

    /// Lists the role bindings.
    ListBindings {
        place: RequestTarget,
        subject: Option<String>,
        role: Option<TokenRole>,
        page: Page,
    } -> ListPage<messages::Binding>,
        on &request.place,
        services.access.list_bindings(context, (request.subject.as_deref(), request.role),
            &request.page);

    /// Deletes a role binding.
    DeleteBinding { place: RequestTarget, id: BindingId } -> ChangeResponse<()>,
        on &request.place, services.access.delete_binding(context, request.id);

    /// Creates or replaces a policy. The `bool` in the response is true if it was created.
    PutPolicy {
        place: RequestTarget,
        id: Name,
        new: messages::PutPolicy,
    } -> ChangeResponse<(messages::Policy, bool)>,
        on &request.place, services.access.put_policy(context, &request.id, &request.new);

    /// Lists the Cedar access policies.
    ListPolicies { place: RequestTarget, page: Page } -> ListPage<messages::Policy>,
        on &request.place, services.access.list_policies(context, &request.page);

    /// Reads a Cedar access policy.
    ShowPolicy { place: RequestTarget, id: Name } -> ReadResponse<messages::Policy>,
        on &request.place, services.access.show_policy(context, &request.id);

    /// Deletes a Cedar access policy.
    DeletePolicy { place: RequestTarget, id: Name } -> ChangeResponse<()>,
        on &request.place, services.access.delete_policy(context, &request.id);

    /// Reads the Cedar schema that policies are validated against.
    ShowPolicySchema {} -> messages::PolicySchema,
        on RequestTarget::Cluster, services.access.policy_schema(context);

    /// Evaluates proposed policies against requests from the audit log.
    TestPolicy {
        place: RequestTarget,
        asked: messages::TestPolicy,
    } -> ReadResponse<messages::PolicyTest>,
        on &request.place,
        services.access.test_policies(context, &request.asked, |permit,
            newest| { services.audit.recent_entries(permit, newest,
            AccessService::is_replayable) });

    /// Explains why an action would be permitted or denied.
    Explain {
        place: RequestTarget,
        asked: Box<messages::Explain>,
    } -> ReadResponse<messages::Explanation>,
        on &request.place, services.access.explain(context, &request.asked);

    /// Lists the principals that may perform an action.
    WhoCan {
        place: RequestTarget,
        asked: Box<messages::WhoCan>,
    } -> ReadResponse<messages::Permitted>,
        on &request.place, services.access.who_can(context, &request.asked);
}
