//! Warns about approval rules that need more approvers than the cluster has.

use std::collections::BTreeSet;

use model::{Person, Principal, Quorum, RoleHolder, view};
use model_types::{Right, Scope, TokenRole};
use pipeline::{AuthorizationContext, Error, RequestContext};
use values::Finding;

use crate::ApprovalService;

/// The roles whose holders make the requests that wait for approval, and approve them by default.
const STAFF_ROLES: [TokenRole; 3] = [TokenRole::Admin, TokenRole::Officer, TokenRole::Operator];

impl ApprovalService {
    /// Returns the findings about the rules that the caller may list, from this node's state.
    pub fn findings(&self, request: &mut RequestContext) -> Result<Vec<Finding>, Error> {
        self.requests.read_authenticated_locally(request, |authz| {
            let mut findings = Vec::new();
            if !view::has_approval_rules(authz)? {
                return Ok(findings);
            }
            for scope in view::cluster_and_namespace_scopes(authz)? {
                for rule in view::approval_rules(authz, &scope)? {
                    if authz.is_allowed(Right::ListApprovalRules, &scope)?
                        && let Some(warning) = warning(authz, &scope, &rule.quorum)?
                    {
                        let message = format!("Approval rule {} of {scope}: {warning}.", rule.id);
                        let fix = "strongroom recover-access --administrator NAME";
                        findings.push(Finding::warning("too_few_approvers", &message, fix));
                    }
                }
            }
            Ok(findings)
        })
    }
}

/// Returns a warning if, with the current role bindings, no request could get the approvals of `quorum`.
pub(crate) fn warning(
    authz: &AuthorizationContext<'_>,
    scope: &Scope,
    quorum: &Quorum,
) -> Result<Option<String>, Error> {
    let needed = usize::from(quorum.approvals);
    let issuers = view::issuers(authz)?;
    let has_issuer = |name: &str| issuers.iter().any(|issuer| issuer.name == name);
    // The cluster does not know the members of a group.
    if let Some((issuer, _)) = quorum.group.as_deref().and_then(|group| group.split_once('/')) {
        return Ok((!has_issuer(issuer)).then(|| {
            format!("no request can be approved, because no issuer has the name {issuer}")
        }));
    }
    let mut bindings = view::bindings(authz, &Scope::Cluster, None, usize::MAX)?;
    if *scope != Scope::Cluster {
        bindings.extend(view::bindings(authz, scope, None, usize::MAX)?);
    }
    bindings
        .retain(|binding| STAFF_ROLES.contains(&binding.role) || quorum.role == Some(binding.role));
    let mut requesters = BTreeSet::new();
    let mut approvers = BTreeSet::new();
    for binding in bindings {
        match &binding.holder {
            RoleHolder::Group(issuer, _) if !has_issuer(issuer) => {}
            RoleHolder::Group(..) if quorum.role.is_none_or(|role| role == binding.role) => {
                return Ok(None);
            }
            RoleHolder::Group(..) => drop(requesters.insert(BTreeSet::new())),
            RoleHolder::Principal(principal) => {
                let people = authz.people(principal)?;
                if !approvers.contains(&people) && may_approve(authz, principal, quorum, scope)? {
                    approvers.insert(people.clone());
                }
                requesters.insert(people);
            }
        }
    }
    let mut approvers = Vec::from_iter(approvers);
    approvers.sort_by_key(BTreeSet::len);
    if requesters.iter().any(|requester| count_others(&approvers, requester) >= needed) {
        return Ok(None);
    }
    Ok(Some(format!(
        "no request can be approved, not even a change of this rule: it needs {needed} besides the \
         requester, but the credentials that can approve belong to only {}. Credentials from one \
         creator, such as the tokens of `setup finish`, count as one person",
        match count_others(&approvers, &BTreeSet::new()) {
            1 => "1 person".to_owned(),
            count => format!("{count} people"),
        }
    )))
}

fn may_approve(
    authz: &AuthorizationContext<'_>,
    principal: &Principal,
    quorum: &Quorum,
    scope: &Scope,
) -> Result<bool, Error> {
    // A user may be able to log in with a second factor.
    let mfa = matches!(principal, Principal::User(..));
    let caller = authz.simulate_caller(principal, &[], None, mfa)?;
    caller.map_or(Ok(false), |caller| authz.could_approve(&caller, quorum, scope))
}

/// Counts the approvals that one request of `requester` could get. Each set holds the people who can use
/// one credential, and no person may count twice.
fn count_others(approvers: &[BTreeSet<Person>], requester: &BTreeSet<Person>) -> usize {
    let mut counted = requester.clone();
    let mut count = 0;
    for people in approvers {
        if !people.is_empty() && people.is_disjoint(&counted) {
            counted.extend(people);
            count += 1;
        }
    }
    count
}
