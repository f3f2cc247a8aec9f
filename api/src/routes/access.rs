//! The routes that say who may do what.

use gateway::Services;
use model_types::Action;

use crate::handlers::access::{auth, bindings, issuers, machines, namespaces, policies, tokens};
use crate::parse::pagination;
use crate::routes::route::{Parameter, delete, get, patch, post, put};
use crate::routes::table::RouteTable;

const PAGE: &[Parameter] = &[pagination::SIZE, pagination::TOKEN];

#[rustfmt::skip]
pub(super) fn of_access(table: RouteTable<Services>) -> RouteTable<Services> {
    table
        // Tokens and sessions
        .on(post("/v1/tokens", Action::CreateToken, "Create a bearer token")
            .takes::<wire::CreateToken>().creates::<wire::CreatedToken>(), tokens::create)
        .on(get("/v1/tokens", Action::ListTokens, "List the bearer tokens without their secrets")
            .query(tokens::LIST).answers::<wire::Tokens>(), tokens::list)
        .on(delete("/v1/tokens/{id}", Action::RevokeToken, "Revoke a bearer token"), tokens::revoke)
        .on(post("/v1/tokens/{id}/renew", Action::RenewToken, "Let a token last longer")
            .may_take::<wire::RenewToken>().answers::<wire::Token>(), tokens::renew)
        .on(get("/v1/cluster/nodes/{id}/tokens", Action::ListSeenTokens, "List the tokens that were used since a node joined")
            .answers::<wire::Tokens>(), tokens::seen)
        .on(post("/v1/auth/login", Action::Login, "Exchange a JWT, a certificate or the secret of a machine for a session")
            .takes::<wire::Login>().answers::<wire::Session>(), auth::log_in)
        .on(post("/v1/auth/logout", Action::Logout, "End the session of the request"), auth::log_out)
        .on(get("/v1/auth/self", Action::ShowSelf, "Who the caller is")
            .answers::<wire::Caller>(), auth::caller)
        .on(get("/v1/auth/issuers", Action::ListLoginIssuers, "The issuers at which people can log in")
            .answers::<wire::LoginIssuers>(), auth::issuers)
        .on(post("/v1/principals/revoke", Action::RevokePrincipal, "End all credentials and sessions of a principal")
            .takes::<wire::RevokePrincipal>(), auth::revoke_principal)
        .on(post("/v1/credentials/refuse", Action::RefuseCredential, "End one JWT or certificate")
            .takes::<wire::RefuseCredential>(), auth::refuse_credential)
        // Issuers
        .on(put("/v1/issuers/{issuer}", Action::PutIssuer, "Trust an issuer of JWTs or of client certificates")
            .takes::<wire::Extended<wire::PutIssuer, wire::IssuerOptions>>().answers::<wire::Issuer>(), issuers::put)
        .on(get("/v1/issuers", Action::ListIssuers, "List the issuers")
            .query(PAGE).answers::<wire::Issuers>(), issuers::list)
        .on(get("/v1/issuers/{issuer}", Action::ShowIssuer, "Show an issuer")
            .answers::<wire::Issuer>(), issuers::show)
        .on(post("/v1/issuers/{issuer}/check", Action::CheckIssuer, "Check a JWT or client certificate, and explain a rejection")
            .takes::<wire::CheckCredential>().answers::<wire::CredentialCheck>(), issuers::check)
        .on(post("/v1/issuers/{issuer}/refresh", Action::RefreshIssuer, "Fetch the keys of an issuer now")
            .answers::<wire::Issuer>(), issuers::refresh)
        .on(delete("/v1/issuers/{issuer}", Action::DeleteIssuer, "Stop trusting an issuer"), issuers::delete)
        // Machines
        .on(post("/v1/machines", Action::CreateMachine, "Create a machine, which logs in with a secret")
            .takes::<wire::CreateMachine>().creates::<wire::Machine>(), machines::create)
        .on(get("/v1/machines", Action::ListMachines, "List the machines")
            .query(PAGE).answers::<wire::Machines>(), machines::list)
        .on(get("/v1/machines/{machine}", Action::ShowMachine, "Show a machine")
            .answers::<wire::Machine>(), machines::show)
        .on(delete("/v1/machines/{machine}", Action::RevokeMachine, "Revoke a machine with its secrets, sessions and bindings"),
            machines::revoke)
        .on(post("/v1/machines/{machine}/secrets", Action::CreateMachineSecret, "Create a secret of a machine")
            .may_take::<wire::CreateMachineSecret>().creates::<wire::CreatedMachineSecret>(), machines::create_secret)
        .on(delete("/v1/machines/{machine}/secrets/{id}", Action::RevokeMachineSecret, "Revoke a secret and its sessions"),
            machines::revoke_secret)
        // Bindings
        .on(post("/v1/bindings", Action::CreateBinding, "Give a role in a namespace")
            .takes::<wire::CreateBinding>().creates::<wire::Binding>(), bindings::create)
        .on(get("/v1/bindings", Action::ListBindings, "List who holds a role in a namespace")
            .query(bindings::LIST).answers::<wire::Bindings>(), bindings::list)
        .on(delete("/v1/bindings/{id}", Action::DeleteBinding, "Take a role away in a namespace"),
            bindings::delete)
        .on(post("/v1/cluster/bindings", Action::CreateBinding, "Give a role at the cluster").named("create_binding_at_cluster")
            .takes::<wire::CreateBinding>().creates::<wire::Binding>(), bindings::create)
        .on(get("/v1/cluster/bindings", Action::ListBindings, "List who holds a role at the cluster").named("list_bindings_at_cluster")
            .query(bindings::LIST).answers::<wire::Bindings>(), bindings::list)
        .on(delete("/v1/cluster/bindings/{id}", Action::DeleteBinding, "Take a role away at the cluster").named("delete_binding_at_cluster"),
            bindings::delete)
        // Policies
        .on(put("/v1/policies/{policy}", Action::PutPolicy, "Create or replace a policy of a namespace")
            .takes::<wire::PutPolicy>().answers::<wire::Policy>(), policies::put)
        .on(get("/v1/policies", Action::ListPolicies, "List the policies of a namespace")
            .query(PAGE).answers::<wire::Policies>(), policies::list)
        .on(get("/v1/policies/{policy}", Action::ShowPolicy, "Show a policy of a namespace")
            .answers::<wire::Policy>(), policies::show)
        .on(delete("/v1/policies/{policy}", Action::DeletePolicy, "Delete a policy of a namespace"),
            policies::delete)
        .on(post("/v1/policies/test", Action::TestPolicy, "Try policies of a namespace on recorded calls")
            .takes::<wire::TestPolicy>().answers::<wire::PolicyTest>(), policies::test)
        .on(put("/v1/cluster/policies/{policy}", Action::PutPolicy, "Create or replace a policy of the cluster").named("put_policy_at_cluster")
            .takes::<wire::PutPolicy>().answers::<wire::Policy>(), policies::put)
        .on(get("/v1/cluster/policies", Action::ListPolicies, "List the policies of the cluster").named("list_policies_at_cluster")
            .query(PAGE).answers::<wire::Policies>(), policies::list)
        .on(get("/v1/cluster/policies/{policy}", Action::ShowPolicy, "Show a policy of the cluster").named("show_policy_at_cluster")
            .answers::<wire::Policy>(), policies::show)
        .on(delete("/v1/cluster/policies/{policy}", Action::DeletePolicy, "Delete a policy of the cluster").named("delete_policy_at_cluster"),
            policies::delete)
        .on(post("/v1/cluster/policies/test", Action::TestPolicy, "Try policies of the cluster on recorded calls").named("test_policy_at_cluster")
            .takes::<wire::TestPolicy>().answers::<wire::PolicyTest>(), policies::test)
        .on(put("/v1/keys/{name}/policies/{policy}", Action::PutPolicy, "Create or replace a policy of a key").named("put_policy_at_key")
            .takes::<wire::PutPolicy>().answers::<wire::Policy>(), policies::put)
        .on(get("/v1/keys/{name}/policies", Action::ListPolicies, "List the policies of a key").named("list_policies_at_key")
            .query(PAGE).answers::<wire::Policies>(), policies::list)
        .on(get("/v1/keys/{name}/policies/{policy}", Action::ShowPolicy, "Show a policy of a key").named("show_policy_at_key")
            .answers::<wire::Policy>(), policies::show)
        .on(delete("/v1/keys/{name}/policies/{policy}", Action::DeletePolicy, "Delete a policy of a key").named("delete_policy_at_key"),
            policies::delete)
        .on(get("/v1/policies/schema", Action::ShowPolicySchema, "The Cedar schema of policies, and the built-in roles")
            .answers::<wire::PolicySchema>(), policies::schema)
        .on(post("/v1/explain", Action::Explain, "Why a call would be permitted or denied")
            .takes::<wire::Explain>().answers::<wire::Explanation>(), policies::explain)
        .on(post("/v1/who-can", Action::WhoCan, "List those who may do something")
            .takes::<wire::WhoCan>().answers::<wire::Permitted>(), policies::who_can)
        // Namespaces
        .on(post("/v1/namespaces", Action::CreateNamespace, "Create a namespace")
            .takes::<wire::CreateNamespace>().creates::<wire::Namespace>(), namespaces::create)
        .on(get("/v1/namespaces", Action::ListNamespaces, "List the namespaces that the caller may see")
            .query(PAGE).answers::<wire::Namespaces>(), namespaces::list)
        .on(get("/v1/namespaces/{ns}", Action::ShowNamespace, "Show a namespace")
            .answers::<wire::Namespace>(), namespaces::show)
        .on(patch("/v1/namespaces/{ns}", Action::UpdateNamespace, "Change the labels or quotas of a namespace")
            .takes::<wire::UpdateNamespace>().answers::<wire::Namespace>(), namespaces::update)
        .on(post("/v1/namespaces/{ns}/freeze", Action::FreezeNamespace, "Stop every use and change in a namespace, but revocations")
            .answers::<wire::Namespace>(), namespaces::freeze)
        .on(post("/v1/namespaces/{ns}/thaw", Action::ThawNamespace, "End the freeze of a namespace")
            .answers::<wire::Namespace>(), namespaces::thaw)
        .on(delete("/v1/namespaces/{ns}", Action::DeleteNamespace, "Delete an empty namespace"), namespaces::delete)
}
