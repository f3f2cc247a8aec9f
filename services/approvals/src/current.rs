//! Shows approvers the present state of the object that a request replaces or deletes.

use model::{ApprovalRequest, ApprovalTarget, CaName, Principal, RoleHolder, view};
use model_types::{Action, Name, Right, Scope, ca_key_name};
use pipeline::{AuthorizationContext, Error};
use serde_json::json;
use values::ApprovalParameter;
use values::certificates::Profile;

use crate::{RequestDescription, rules, words};

/// Reads a CA's profile, which belongs to another service.
pub(crate) type ProfileReader<'a> =
    &'a (dyn Fn(&CaName, &Name) -> Result<Option<Profile>, Error> + Sync);

/// The fields of responses that a request cannot set.
const DERIVED_FIELDS: [&str; 6] = ["id", "name", "ca", "scope", "covers", "revision"];

/// Lists the object's fields under the names that the request's parameters have. Only a caller who may
/// decide the request, or may read the object anyway, gets any.
pub(crate) fn current_fields(
    authz: &AuthorizationContext<'_>,
    request: &ApprovalRequest,
    may_decide: bool,
    read_profile: ProfileReader<'_>,
) -> Result<Vec<ApprovalParameter>, Error> {
    let may_see = |action, right, scope: &Scope| {
        Ok::<_, Error>(may_decide || authz.may_perform(action, right, scope)?)
    };
    let ca_scope = |ca: &CaName| Scope::Key(ca.namespace.clone(), ca_key_name(&ca.name));
    // The changed object is the first target.
    let mut body = match request.targets.first().map(|(target, _)| target) {
        Some(ApprovalTarget::Policy(scope, id))
            if may_see(Action::ShowPolicy, Right::ShowPolicy, scope)? =>
        {
            view::policy(authz, scope, id)?.map(|model::Policy { text, description, .. }| {
                json!(values::access::PutPolicy { text, description })
            })
        }
        Some(ApprovalTarget::Rule(scope, id))
            if may_see(Action::ShowApprovalRule, Right::ListApprovalRules, scope)? =>
        {
            view::approval_rule(authz, scope, id)?.map(|rule| json!(rules::render(scope, rule)))
        }
        Some(ApprovalTarget::Profile(ca, name))
            if may_see(Action::ShowProfile, Right::ShowKey, &ca_scope(ca))? =>
        {
            read_profile(ca, name)?.map(|profile| json!(profile))
        }
        // The request for a token's replacement names the roles, but not the scopes that it copies.
        Some(ApprovalTarget::Principal(Principal::Token(id)))
            if request.action == Action::CreateToken =>
        {
            let namespace = view::token_details(authz, *id)?.map(|details| details.namespace);
            let scope = namespace.map_or(Scope::Cluster, Scope::Namespace);
            let bindings = view::bindings_of(authz, &RoleHolder::Principal(Principal::Token(*id)))?;
            let bindings: Vec<_> =
                bindings.iter().map(|bound| format!("{}@{}", bound.role, bound.scope)).collect();
            may_see(Action::ListTokens, Right::ListTokens, &scope)?
                .then(|| json!({"role_bindings": bindings}))
        }
        Some(_) | None => None,
    };
    if let Some(serde_json::Value::Object(fields)) = &mut body {
        fields.retain(|name, _| !DERIVED_FIELDS.contains(&name.as_str()));
    }
    Ok(words::parameters(&RequestDescription { body, ..RequestDescription::default() }))
}
