//! The findings of `strongroom doctor` about issuers, policies, bindings and namespaces.

use model::{BindingOrigin, NamespaceState, view};
use model_types::{Right, Scope};
use pipeline::{AuthorizationContext, Error, RequestContext};
use values::Finding;

use crate::messages::Issuer;
use crate::policies::outdated::{replaced_key_findings, replaced_machine_findings};
use crate::service::AccessService;

const FROZEN_NAMED_MAX: usize = 20;

impl AccessService {
    /// Returns the findings about what the caller may list, from this node's state.
    pub fn findings(&self, request: &mut RequestContext) -> Result<Vec<Finding>, Error> {
        self.requests.read_authenticated_locally(request, |authz| {
            let may = |right| authz.is_allowed(right, &Scope::Cluster);
            let mut all = Vec::new();
            if may(Right::ListIssuers)? {
                for issuer in view::issuers(authz)? {
                    all.extend(issuer_findings(&self.render_issuer(authz, &issuer)?));
                }
            }
            if may(Right::ListPolicies)? {
                all.extend(unreadable_policies(authz)?);
            }
            if may(Right::ListBindings)? {
                all.extend(inherited_bindings(authz)?);
            }
            all.extend(replaced_machine_findings(authz)?);
            all.extend(replaced_key_findings(authz)?);
            all.extend(frozen_namespaces(authz)?);
            Ok(all)
        })
    }
}

fn issuer_findings(Issuer { name, keys_state, warnings, .. }: &Issuer) -> Vec<Finding> {
    let fix = format!("strongroom issuer show {name}");
    let failure = keys_state.as_ref().and_then(|state| {
        let since = state.fetched_at.map_or_default(|at| format!(" since {}", at.to_minute()));
        let cause = state.error.as_ref()?;
        Some(format!("The keys of the issuer {name} cannot be fetched{since}: {cause}."))
    });
    let warnings = warnings.iter().map(|warning| format!("Issuer {name}: {warning}."));
    let messages = failure.into_iter().chain(warnings);
    messages.map(|message| Finding::warning("issuer_warning", &message, &fix)).collect()
}

fn unreadable_policies(authz: &AuthorizationContext<'_>) -> Result<Vec<Finding>, Error> {
    let cluster = authz.load_resource_untracked(Scope::Cluster)?;
    let unreadable = cluster.policies().filter(|policy| !policy.is_readable());
    let findings = unreadable.map(|policy| {
        let message = format!(
            "The policy {} of the cluster is unreadable and denies almost every request. Replace or \
             delete it.",
            policy.id()
        );
        Finding::serious("unreadable_policy", &message, "strongroom policy list --cluster")
    });
    Ok(findings.collect())
}

fn inherited_bindings(authz: &AuthorizationContext<'_>) -> Result<Option<Finding>, Error> {
    let bindings = view::bindings(authz, &Scope::Cluster, None, usize::MAX)?;
    let count =
        bindings.iter().filter(|binding| binding.origin == BindingOrigin::Inherited).count();
    let message = format!(
        "The upgrade gave `admin` to operators' tokens, in {count} inherited binding{}. Delete those \
         that are not needed.",
        if count == 1 { "" } else { "s" }
    );
    let fix = "strongroom binding list --cluster --role admin";
    Ok((count > 0).then(|| Finding::warning("inherited_bindings", &message, fix)))
}

fn frozen_namespaces(authz: &AuthorizationContext<'_>) -> Result<Option<Finding>, Error> {
    let mut frozen = Vec::new();
    for namespace in view::namespaces(authz, None, usize::MAX)? {
        if namespace.state == NamespaceState::Frozen
            && authz.is_allowed(Right::ShowNamespace, &Scope::Namespace(namespace.name.clone()))?
        {
            frozen.push(namespace);
        }
    }
    let named = frozen.iter().take(FROZEN_NAMED_MAX);
    let names: Vec<_> = named.map(|namespace| namespace.name.as_str()).collect();
    let more = if frozen.len() > names.len() { " and more" } else { "" };
    let message = format!(
        "These namespaces are frozen: {}{more}. Their keys cannot be used until they are thawed.",
        names.join(", ")
    );
    let fix = "strongroom namespace list";
    Ok((!frozen.is_empty()).then(|| Finding::warning("frozen_namespaces", &message, fix)))
}
