//! Finds what refers to a token by its id, and so does not apply to the token's replacement.

use std::collections::BTreeSet;

use model::{AccessObject, AccessOrigin, Attribute, Principal, Records, RoleHolder, view};
use model_types::{Action, Right, Scope};
use pipeline::{AuthorizationContext, Error};

use super::describe::with_scope;

/// Something that names a token.
pub(super) struct Reference {
    noun: &'static str,
    name: String,
    scope: Scope,
    /// The action that lists it.
    list: Action,
}

/// Finds the references to a token. It finds none for other kinds of principal, because they keep their
/// id when they get a new credential.
pub(super) fn find(
    records: &dyn Records,
    principal: &Principal,
    origins: &[AccessOrigin],
) -> Result<Vec<Reference>, Error> {
    let Principal::Token(id) = principal else { return Ok(Vec::new()) };
    let id = id.to_string();
    let mut found = Vec::new();
    let mut add = |noun, name: &dyn ToString, scope: &Scope, list| {
        found.push(Reference { noun, name: name.to_string(), scope: scope.clone(), list });
    };
    for AccessOrigin { object, .. } in origins {
        // An AWS key policy is stored with its translation to Cedar, so this finds it too.
        if let AccessObject::Policy(scope, name) = object
            && view::policy(records, scope, name)?.is_some_and(|policy| policy.text.contains(&id))
        {
            add("policy", name, scope, Action::ListPolicies);
        } else if let AccessObject::Grant(grant) = object
            && grant
                .retiring
                .iter()
                .chain([&grant.grantee, &grant.grantor.principal])
                .any(|party| party == principal)
        {
            let key = Scope::Key(grant.namespace.clone(), grant.key.clone());
            add("grant", &grant.id, &key, Action::ListGrants);
        } else if let AccessObject::Credential(credential) = object
            && credential.holder == *principal
            && let Some((_, namespace)) = &credential.label
        {
            let scope = Scope::Namespace(namespace.clone());
            add("credential", &credential.id, &scope, Action::ListTokens);
        }
    }
    for profile in view::profiles_naming(records, &RoleHolder::Principal(principal.clone()))? {
        if let Some(ca) = view::key_by_id(records, profile.key)? {
            let key = Scope::Key(ca.namespace, ca.name);
            add("certificate profile", &profile.name, &key, Action::ListProfiles);
        }
    }
    for sink in view::sinks(records)? {
        if sink.filter.principals.iter().any(|listed| listed.contains(&id)) {
            add("audit sink", &sink.id, &Scope::Cluster, Action::ListSinks);
        }
    }
    let owner = Attribute::owner(principal);
    for scope in view::cluster_and_namespace_scopes(records)? {
        for rule in view::approval_rules(records, &scope)? {
            if rule.exempt.iter().any(|(exempt, _)| exempt == principal) {
                add("approval rule", &rule.id, &scope, Action::ListApprovalRules);
            }
        }
        if let Some(namespace) = scope.namespace() {
            for key in view::keys_with(records, (namespace, &owner), None, usize::MAX)? {
                add("KMIP object", &key.name, &scope, Action::ListKeys);
            }
        }
    }
    Ok(found)
}

/// Describes the references. If the caller may not list one, the description gives only its kind.
pub(super) fn describe(
    authz: &AuthorizationContext<'_>,
    references: &[Reference],
) -> Result<Vec<String>, Error> {
    let mut lines = BTreeSet::new();
    for Reference { noun, name, scope, list } in references {
        let right = list.right().unwrap_or(Right::ListPolicies);
        lines.insert(if authz.may_perform(*list, right, scope)? {
            with_scope(&format!("{noun} {name}"), scope)
        } else {
            format!("at least one {noun} that you may not list")
        });
    }
    Ok(lines.into_iter().collect())
}
