//! The routes for authentication and access control.

use gateway::Services;
use model_types::Action;

use crate::handlers::access::{
    access_keys, approvals, auth, bindings, client_certificates, grants, issuers, machines,
    namespaces, policies, restored, tokens,
};
use crate::parse::pagination::PAGE;
use crate::routes::route::{delete, get, patch, post, put};
use crate::routes::table::RouteTable;

#[rustfmt::skip]
pub(super) fn access_routes(table: RouteTable<Services>) -> RouteTable<Services> {
    table
        // Routes for bearer tokens and login sessions.
        .on(post("/v1/tokens", Action::CreateToken, "Create a bearer token")
            .takes::<wire::CreateToken>().creates::<wire::CreatedToken>(), tokens::create)
        .on(get("/v1/tokens", Action::ListTokens, "List the bearer tokens without their secrets")
            .query(tokens::LIST).returns::<wire::Tokens>(), tokens::list)
        .on(delete("/v1/tokens/{id}", Action::RevokeToken, "Revoke a bearer token"), tokens::revoke)
        .on(post("/v1/tokens/{id}/renew", Action::RenewToken, "Extend the lifetime of a token")
            .may_take::<wire::RenewToken>().returns::<wire::Token>(), tokens::renew)
        .on(get("/v1/cluster/nodes/{id}/tokens", Action::ListSeenTokens, "List the tokens that were used since a node joined")
            .returns::<wire::Tokens>(), tokens::list_seen_by_node)
        .on(post("/v1/auth/login", Action::Login, "Exchange a JWT, a certificate or the secret of a machine for a session")
            .takes::<wire::Login>().returns::<wire::Session>(), auth::log_in)
        .on(post("/v1/auth/logout", Action::Logout, "End the current session"), auth::log_out)
        .on(get("/v1/auth/self", Action::ShowSelf, "Show the caller's identity")
            .returns::<wire::Caller>(), auth::caller)
        .on(post("/v1/auth/links", Action::CreateSignInLink, "Create a one-time code that signs a browser in to the console")
            .creates::<wire::SignInLink>(), auth::create_link)
        .on(get("/v1/permissions", Action::ShowPermissions, "List the actions that the caller may perform")
            .query(&[auth::KEY]).returns::<wire::Permissions>(), auth::permissions)
        .on(post("/v1/principals/names", Action::ShowPrincipalNames, "Look up the names of tokens and machines")
            .takes::<wire::Principals>().returns::<wire::PrincipalNames>(), auth::names)
        .on(get("/v1/auth/issuers", Action::ListLoginIssuers, "List the issuers that users can log in with")
            .returns::<wire::LoginIssuers>(), auth::issuers)
        .on(post("/v1/principals/revoke", Action::RevokePrincipal, "Revoke all credentials and sessions of a principal")
            .takes::<wire::RevokePrincipal>(), auth::revoke_principal)
        .on(post("/v1/credentials/refuse", Action::RefuseCredential, "Revoke one JWT or certificate")
            .takes::<wire::RefuseCredential>(), auth::refuse_credential)
        // Routes for credentials after a restore.
        .on(get("/v1/credentials/suspended", Action::ListSuspendedCredentials, "List the credentials that a restore has suspended")
            .query(PAGE).returns::<wire::SuspendedCredentials>(), restored::list)
        .on(post("/v1/credentials/resume", Action::ResumeCredentials, "Make suspended credentials work again")
            .takes::<wire::ResumeCredentials>().returns::<wire::ResumedCredentials>(), restored::resume)
        .on(get("/v1/cluster/tombstones/access", Action::ListAccessTombstones, "List the revocations of access that a restore must repeat")
            .query(PAGE).returns::<wire::AccessTombstones>(), restored::tombstones)
        // Routes that manage the trusted issuers of JWTs and client certificates.
        .on(put("/v1/issuers/{issuer}", Action::PutIssuer, "Trust an issuer of JWTs or of client certificates")
            .takes::<wire::PutIssuer>().returns::<wire::Issuer>(), issuers::put)
        .on(get("/v1/issuers", Action::ListIssuers, "List the issuers")
            .query(PAGE).returns::<wire::Issuers>(), issuers::list)
        .on(get("/v1/issuers/{issuer}", Action::ShowIssuer, "Show an issuer")
            .returns::<wire::Issuer>(), issuers::show)
        .on(post("/v1/issuers/{issuer}/check", Action::CheckIssuer, "Check a JWT or client certificate, and explain a rejection")
            .takes::<wire::CheckCredential>().returns::<wire::CredentialCheck>(), issuers::check)
        .on(post("/v1/issuers/{issuer}/refresh", Action::RefreshIssuer, "Fetch the keys of an issuer now")
            .returns::<wire::Issuer>(), issuers::refresh)
        .on(delete("/v1/issuers/{issuer}", Action::DeleteIssuer, "Stop trusting an issuer"), issuers::delete)
        // Routes that manage machine identities.
        .on(post("/v1/machines", Action::CreateMachine, "Create a machine, which logs in with a secret")
            .takes::<wire::CreateMachine>().creates::<wire::Machine>(), machines::create)
        .on(get("/v1/machines", Action::ListMachines, "List the machines")
            .query(PAGE).returns::<wire::Machines>(), machines::list)
        .on(get("/v1/machines/{machine}", Action::ShowMachine, "Show a machine")
            .returns::<wire::Machine>(), machines::show)
        .on(delete("/v1/machines/{machine}", Action::RevokeMachine, "Revoke a machine with its secrets, sessions and bindings"),
            machines::revoke)
        .on(post("/v1/machines/{machine}/secrets", Action::CreateMachineSecret, "Create a secret of a machine")
            .may_take::<wire::CreateMachineSecret>().creates::<wire::CreatedMachineSecret>(), machines::create_secret)
        .on(delete("/v1/machines/{machine}/secrets/{id}", Action::RevokeMachineSecret, "Revoke a secret and its sessions"),
            machines::revoke_secret)
        // Routes that manage the certificates of KMIP clients.
        .on(post("/v1/client-certificates", Action::RegisterCertificate, "Create or register a certificate for a KMIP client")
            .takes::<wire::RegisterCertificate>().creates::<wire::RegisteredCertificate>(), client_certificates::register)
        .on(get("/v1/client-certificates", Action::ListClientCertificates, "List the client certificates")
            .query(PAGE).returns::<wire::ClientCertificates>(), client_certificates::list)
        .on(delete("/v1/client-certificates/{id}", Action::RevokeClientCertificate, "Revoke a client certificate"),
            client_certificates::revoke)
        // Routes that manage the credentials of AWS clients.
        .on(post("/v1/access-keys", Action::CreateAccessKey, "Create an access key for an AWS client")
            .takes::<wire::CreateAccessKey>().creates::<wire::CreatedAccessKey>(), access_keys::create)
        .on(get("/v1/access-keys", Action::ListAccessKeys, "List the access keys without their secrets")
            .query(PAGE).returns::<wire::AccessKeys>(), access_keys::list)
        .on(delete("/v1/access-keys/{id}", Action::RevokeAccessKey, "Revoke an access key"), access_keys::revoke)
        // Routes that delegate the use of one key.
        .on(post("/v1/keys/{name}/grants", Action::CreateGrant, "Let a principal use a key with some of your permissions")
            .takes::<wire::CreateGrant>().creates::<wire::Grant>(), grants::create)
        .on(get("/v1/keys/{name}/grants", Action::ListGrants, "List the grants on a key")
            .query(grants::LIST).returns::<wire::Grants>(), grants::list)
        .on(get("/v1/keys/{name}/grants/{id}", Action::ShowGrant, "Show a grant")
            .returns::<wire::Grant>(), grants::show)
        .on(delete("/v1/keys/{name}/grants/{id}", Action::RevokeGrant, "Revoke a grant and those made under it"), grants::revoke)
        .on(post("/v1/keys/{name}/grants/{id}/retire", Action::RetireGrant, "End a grant that allows you to do so"), grants::retire)
        .on(get("/v1/grants", Action::FindGrants, "List the grants on all keys of a namespace")
            .query(grants::LIST).returns::<wire::Grants>(), grants::find)
        // Routes that grant and revoke roles.
        .on(post("/v1/bindings", Action::CreateBinding, "Grant a role in a namespace")
            .takes::<wire::CreateBinding>().creates::<wire::Binding>(), bindings::create)
        .on(get("/v1/bindings", Action::ListBindings, "List the role bindings of a namespace")
            .query(bindings::LIST).returns::<wire::Bindings>(), bindings::list)
        .on(delete("/v1/bindings/{id}", Action::DeleteBinding, "Delete a role binding in a namespace"),
            bindings::delete)
        .on(post("/v1/cluster/bindings", Action::CreateBinding, "Grant a role at cluster scope").named("create_binding_at_cluster")
            .takes::<wire::CreateBinding>().creates::<wire::Binding>(), bindings::create)
        .on(get("/v1/cluster/bindings", Action::ListBindings, "List the role bindings at cluster scope").named("list_bindings_at_cluster")
            .query(bindings::LIST).returns::<wire::Bindings>(), bindings::list)
        .on(delete("/v1/cluster/bindings/{id}", Action::DeleteBinding, "Delete a role binding at cluster scope").named("delete_binding_at_cluster"),
            bindings::delete)
        // Routes that manage Cedar access policies.
        .on(put("/v1/policies/{policy}", Action::PutPolicy, "Create or replace a policy of a namespace")
            .takes::<wire::PutPolicy>().returns::<wire::Policy>(), policies::put)
        .on(get("/v1/policies", Action::ListPolicies, "List the policies of a namespace")
            .query(PAGE).returns::<wire::Policies>(), policies::list)
        .on(get("/v1/policies/{policy}", Action::ShowPolicy, "Show a policy of a namespace")
            .returns::<wire::Policy>(), policies::show)
        .on(delete("/v1/policies/{policy}", Action::DeletePolicy, "Delete a policy of a namespace"),
            policies::delete)
        .on(post("/v1/policies/test", Action::TestPolicy, "Test namespace policies against audited requests")
            .takes::<wire::TestPolicy>().returns::<wire::PolicyTest>(), policies::test)
        .on(put("/v1/cluster/policies/{policy}", Action::PutPolicy, "Create or replace a policy of the cluster").named("put_policy_at_cluster")
            .takes::<wire::PutPolicy>().returns::<wire::Policy>(), policies::put)
        .on(get("/v1/cluster/policies", Action::ListPolicies, "List the policies of the cluster").named("list_policies_at_cluster")
            .query(PAGE).returns::<wire::Policies>(), policies::list)
        .on(get("/v1/cluster/policies/{policy}", Action::ShowPolicy, "Show a policy of the cluster").named("show_policy_at_cluster")
            .returns::<wire::Policy>(), policies::show)
        .on(delete("/v1/cluster/policies/{policy}", Action::DeletePolicy, "Delete a policy of the cluster").named("delete_policy_at_cluster"),
            policies::delete)
        .on(post("/v1/cluster/policies/test", Action::TestPolicy, "Test cluster policies against audited requests").named("test_policy_at_cluster")
            .takes::<wire::TestPolicy>().returns::<wire::PolicyTest>(), policies::test)
        .on(put("/v1/keys/{name}/policies/{policy}", Action::PutPolicy, "Create or replace a policy of a key").named("put_policy_at_key")
            .takes::<wire::PutPolicy>().returns::<wire::Policy>(), policies::put)
        .on(get("/v1/keys/{name}/policies", Action::ListPolicies, "List the policies of a key").named("list_policies_at_key")
            .query(PAGE).returns::<wire::Policies>(), policies::list)
        .on(get("/v1/keys/{name}/policies/{policy}", Action::ShowPolicy, "Show a policy of a key").named("show_policy_at_key")
            .returns::<wire::Policy>(), policies::show)
        .on(delete("/v1/keys/{name}/policies/{policy}", Action::DeletePolicy, "Delete a policy of a key").named("delete_policy_at_key"),
            policies::delete)
        .on(get("/v1/policies/schema", Action::ShowPolicySchema, "Show the Cedar schema and the built-in roles")
            .returns::<wire::PolicySchema>(), policies::schema)
        .on(post("/v1/explain", Action::Explain, "Explain why a request would be permitted or denied")
            .takes::<wire::Explain>().returns::<wire::Explanation>(), policies::explain)
        .on(post("/v1/who-can", Action::WhoCan, "List the principals that may perform an action")
            .takes::<wire::WhoCan>().returns::<wire::Permitted>(), policies::who_can)
        .on(post("/v1/who-could", Action::WhoCould, "List the principals that could perform an action on a key in a past period")
            .takes::<wire::WhoCould>().returns::<wire::PastAccess>(), policies::who_could)
        // Routes that make operations wait for approval, and decide about them.
        .on(put("/v1/approval-rules/{rule}", Action::PutApprovalRule, "Create or replace an approval rule of a namespace")
            .takes::<wire::PutApprovalRule>().returns::<wire::ApprovalRule>(), approvals::put_rule)
        .on(get("/v1/approval-rules", Action::ListApprovalRules, "List the approval rules of a namespace")
            .returns::<wire::ApprovalRules>(), approvals::list_rules)
        .on(get("/v1/approval-rules/{rule}", Action::ShowApprovalRule, "Show an approval rule of a namespace")
            .returns::<wire::ApprovalRule>(), approvals::show_rule)
        .on(delete("/v1/approval-rules/{rule}", Action::DeleteApprovalRule, "Delete an approval rule of a namespace"),
            approvals::delete_rule)
        .on(put("/v1/cluster/approval-rules/{rule}", Action::PutApprovalRule, "Create or replace an approval rule of the cluster").named("put_approval_rule_at_cluster")
            .takes::<wire::PutApprovalRule>().returns::<wire::ApprovalRule>(), approvals::put_rule)
        .on(get("/v1/cluster/approval-rules", Action::ListApprovalRules, "List the approval rules of the cluster").named("list_approval_rules_at_cluster")
            .returns::<wire::ApprovalRules>(), approvals::list_rules)
        .on(get("/v1/cluster/approval-rules/{rule}", Action::ShowApprovalRule, "Show an approval rule of the cluster").named("show_approval_rule_at_cluster")
            .returns::<wire::ApprovalRule>(), approvals::show_rule)
        .on(delete("/v1/cluster/approval-rules/{rule}", Action::DeleteApprovalRule, "Delete an approval rule of the cluster").named("delete_approval_rule_at_cluster"),
            approvals::delete_rule)
        .on(get("/v1/approvals", Action::ListApprovals, "List the requests that the caller made, may approve or may read")
            .query(approvals::LIST).returns::<wire::Approvals>(), approvals::list)
        .on(get("/v1/approvals/{id}", Action::ShowApproval, "Show a request that needs approval")
            .returns::<wire::Approval>(), approvals::show)
        .on(post("/v1/approvals/{id}/approve", Action::ApproveRequest, "Approve another person's request")
            .takes::<wire::DecideApproval>().returns::<wire::Approval>(), approvals::approve)
        .on(post("/v1/approvals/{id}/reject", Action::RejectRequest, "Reject another person's request")
            .takes::<wire::DecideApproval>().returns::<wire::Approval>(), approvals::reject)
        .on(post("/v1/approvals/{id}/cancel", Action::CancelApproval, "Withdraw a request")
            .returns::<wire::Approval>(), approvals::cancel)
        .replay(post("/v1/approvals/{id}/execute", Action::ExecuteApproval, "Execute your approved request, which responds as its operation does")
            .may_take::<wire::OperationBody>().with_ciphertexts().returns::<wire::OperationBody>(), approvals::stored_request)
        // Routes that manage namespaces.
        .on(post("/v1/namespaces", Action::CreateNamespace, "Create a namespace")
            .takes::<wire::CreateNamespace>().creates::<wire::Namespace>(), namespaces::create)
        .on(get("/v1/namespaces", Action::ListNamespaces, "List the namespaces that the caller may see")
            .query(PAGE).returns::<wire::Namespaces>(), namespaces::list)
        .on(get("/v1/namespaces/{ns}", Action::ShowNamespace, "Show a namespace")
            .returns::<wire::Namespace>(), namespaces::show)
        .on(patch("/v1/namespaces/{ns}", Action::UpdateNamespace, "Change the labels or quotas of a namespace")
            .takes::<wire::UpdateNamespace>().returns::<wire::Namespace>(), namespaces::update)
        .on(post("/v1/namespaces/{ns}/freeze", Action::FreezeNamespace, "Freeze a namespace: block all cryptographic operations and changes except revocations")
            .returns::<wire::Namespace>(), namespaces::freeze)
        .on(post("/v1/namespaces/{ns}/thaw", Action::ThawNamespace, "Unfreeze a namespace")
            .returns::<wire::Namespace>(), namespaces::thaw)
        .on(delete("/v1/namespaces/{ns}", Action::DeleteNamespace, "Delete an empty namespace"), namespaces::delete)
}
