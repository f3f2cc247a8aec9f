//! Decides whether a caller may create the replacement of a token.
//!
//! The caller needs what the same steps need by hand: to create the token, to add the role bindings
//! that a new token cannot start with, and to revoke the old token. The revocation itself is a later
//! request.

use std::collections::BTreeSet;

use model::{BindingOrigin, IssueToken, Principal, ReplaceToken, default_scope, view};
use model_types::{Namespace, Network, Right, Scope, TokenId, TokenRole};
use pipeline::{AuthorizationContext, Error};
use policy::{Context, Effect, Policy, PrincipalKind, Statement};

use super::tokens::{check_escalation, is_presented, manageable_token_bindings, token_not_found};
use crate::messages;
use crate::validate::invalid;

/// One audit record must list all the bindings, and one request for approval all their scopes.
const BINDINGS_MAX: usize = 100;

/// Builds the change that replaces the token `old_id`. `token` is what `request` would create without
/// its field `replaces`.
pub(super) fn build_replacement(
    authz: &AuthorizationContext<'_>,
    old_id: &str,
    request: &messages::CreateToken,
    token: IssueToken,
) -> Result<ReplaceToken, Error> {
    let id = TokenId::parse(old_id)
        .ok_or_else(|| Error::invalid_field("replaces", "`replaces` must be the id of a token"))?;
    let bindings = manageable_token_bindings(authz, id, Right::CreateToken)?;
    let stored = view::token(authz, id)?.zip(view::token_details(authz, id)?);
    let (old, details) = stored.ok_or_else(|| token_not_found(id))?;
    if !is_presented(authz, id) {
        let namespace = Scope::Namespace(details.namespace.clone());
        authz.require(Right::RevokeToken, &namespace, authz.policy_context())?;
        manageable_token_bindings(authz, id, Right::RevokeToken)?;
    }
    if details.session.is_some() || !details.parents.is_empty() || details.is_recovery {
        return Err(wrong_state(
            "sessions, child tokens and recovery tokens cannot be replaced: create a new one",
        ));
    }
    if view::account(authz, &Principal::Token(id))?.not_before > authz.now() {
        return Err(wrong_state("the token is banned, so it cannot be replaced"));
    }
    if bindings.len() > BINDINGS_MAX {
        return Err(wrong_state(format!(
            "a token must have at most {BINDINGS_MAX} role bindings to be replaced"
        )));
    }

    let roles: BTreeSet<_> =
        bindings.iter().map(|binding| (binding.scope.clone(), binding.role)).collect();
    for (scope, role) in separate_bindings(&details.namespace, &roles) {
        let granted_roles = [*role].into_iter().collect();
        let context = Context { granted_roles, ..authz.policy_context() };
        authz.require(Right::CreateBinding, scope, context)?;
    }
    // Policies and approvers see the request's fields, so the fields must describe the old token.
    let requested_roles: BTreeSet<_> = request.roles.iter().collect();
    let comparisons = [
        ("name", token.name == old.name),
        ("roles", requested_roles == roles.iter().map(|(_, role)| role).collect()),
        ("ttl", token.details.ttl == details.ttl),
        ("source", is_same_networks(&token.details.source, &details.source)),
        ("renewable", request.renewable == view::is_renewable(authz, id)?),
        ("parent", request.parent.is_none()),
    ];
    if let Some((field, _)) = comparisons.iter().find(|(_, is_equal)| !is_equal) {
        return Err(invalid(format!("`{field}` must be the same as in the replaced token")));
    }
    let mut token = check_escalation(authz, IssueToken { roles, ..token })?;
    check_no_forbid_names(authz, id)?;

    // If a token has no `persons`, the credentials that it created name the token itself as their person.
    if details.persons.is_empty() {
        token.details.persons.insert(Principal::Token(id));
    }
    token.details.persons.extend(details.persons);
    let added = bindings.into_iter().filter(|binding| binding.origin != BindingOrigin::WithToken);
    let origins = added.map(|binding| (binding.scope, binding.role, binding.origin)).collect();
    Ok(ReplaceToken { old: id, token, is_renewable: request.renewable, origins })
}

/// Returns the bindings that an ordinary request for a token cannot create. Such a request binds either
/// all roles in the token's namespace, or each in its default scope.
fn separate_bindings<'a>(
    namespace: &Namespace,
    roles: &'a BTreeSet<(Scope, TokenRole)>,
) -> Vec<&'a (Scope, TokenRole)> {
    let uses_default_scopes =
        *namespace == Namespace::DEFAULT && roles.iter().any(|(scope, _)| *scope == Scope::Cluster);
    let initial_scope = |role| {
        if uses_default_scopes { default_scope(role) } else { Scope::Namespace(namespace.clone()) }
    };
    roles.iter().filter(|(scope, role)| *scope != initial_scope(*role)).collect()
}

/// The replacement has another id, so it would escape a `forbid` on the old one.
fn check_no_forbid_names(authz: &AuthorizationContext<'_>, id: TokenId) -> Result<(), Error> {
    let id = id.to_string();
    let mut scopes = view::targeted_forbid_scopes(authz, None, usize::MAX)?;
    scopes.dedup();
    for scope in scopes {
        let resource = authz.load_resource_untracked(scope.clone())?;
        let mut own = resource.policies().filter(|policy| *policy.scope() == scope);
        if let Some(policy) = own.find(|policy| must_change_first(policy, &id)) {
            let label = if authz.is_allowed(Right::ListPolicies, &scope)? {
                format!("the policy {} in {scope}", policy.id())
            } else {
                "a policy that you may not list".into()
            };
            return Err(wrong_state(format!(
                "a forbid in {label} names the token's id, and would not match its replacement: \
                 create the new token by hand and add its id to the policy before you hand it \
                 out. A forbid that restricts the token can test `principal.name` instead"
            )));
        }
    }
    Ok(())
}

/// Whether `policy` must be changed before the token `id` can be replaced.
///
/// That is so if a `forbid` restricts the token. An exception for the token is harmless, because the
/// replacement only gets less access, except in a `forbid` on `put_policy`: the replacement could then not
/// correct the policy. An id that is not written as `Token::"<id>"` is assumed to be a restriction.
fn must_change_first(policy: &Policy, id: &str) -> bool {
    let text = policy.forbids_text();
    let guards_policies = |statement: &Statement| {
        statement.effect() == Effect::Forbid && statement.matches_action(Right::PutPolicy)
    };
    policy.statements().iter().any(|statement| {
        statement.restricts(PrincipalKind::Token, id)
            || (guards_policies(statement) && text.contains(id))
    }) || text.matches(id).count() > text.matches(&format!("Token::\"{id}\"")).count()
}

/// Ignores the host bits, which an earlier release may have stored.
fn is_same_networks(left: &[Network], right: &[Network]) -> bool {
    let masked = |list: &[Network]| -> BTreeSet<_> {
        list.iter().map(|network| network.address_and_mask()).collect()
    };
    masked(left) == masked(right)
}

fn wrong_state(message: impl Into<String>) -> Error {
    Error::WrongState(message.into().into())
}
