//! Finds the `forbid` statements that a machine or key escapes because it has taken the name of another.
//!
//! A policy refers to a machine or key by its id, and a new one with the same name gets a new id.

use std::collections::{BTreeMap, BTreeSet};

use model::{Machine, RevokedMachine, view};
use model_types::{KeyId, MachineId, Name, Namespace, Right, Scope};
use pipeline::{AuthorizationContext, Error, MACHINE_ISSUER};
use policy::{Policy, PrincipalKind};
use values::Finding;

const FINDING: &str = "outdated_forbid";

/// Finds revoked machines by name.
pub(crate) enum RevokedMachines {
    /// From state format 8, each name has its own record.
    Stored,
    /// Earlier formats need a search of the access history, which is done once for all names.
    FromHistory(BTreeMap<(Namespace, Name), RevokedMachine>),
}

impl RevokedMachines {
    pub(crate) fn read(authz: &AuthorizationContext<'_>) -> Result<Self, Error> {
        let records = authz.untracked();
        if view::has_format_8(&records)? {
            return Ok(Self::Stored);
        }
        Ok(Self::FromHistory(model::revoked_machines(&records)?))
    }

    /// Describes each policy that restricts a revoked machine of the same name, but not `machine`.
    pub(crate) fn outdated_forbids(
        &self,
        authz: &AuthorizationContext<'_>,
        machine: &Machine,
    ) -> Result<Vec<String>, Error> {
        let Machine { namespace, name, .. } = machine;
        let revoked = match self {
            Self::Stored => model::revoked_machine(&authz.untracked(), namespace, name)?,
            Self::FromHistory(all) => all.get(&(namespace.clone(), name.clone())).cloned(),
        };
        revoked.map_or(Ok(Vec::new()), |revoked| escaped_forbids(authz, &revoked, machine.id))
    }
}

/// Describes each policy that restricts one of the `revoked` machines, but not their successor.
fn escaped_forbids(
    authz: &AuthorizationContext<'_>,
    revoked: &RevokedMachine,
    successor: MachineId,
) -> Result<Vec<String>, Error> {
    let mut found = Vec::new();
    for (old_id, scope, id) in &revoked.policies {
        if view::policy(authz, scope, id)?.is_none() {
            continue;
        }
        let is_outdated = authz.load_resource_untracked(scope.clone())?.policies().any(|policy| {
            (policy.scope(), policy.id()) == (scope, id)
                && restricts(policy, *old_id)
                && !restricts(policy, successor)
        });
        if is_outdated {
            found.push(describe(authz, scope, id, *old_id)?);
        }
    }
    Ok(found)
}

/// Returns a finding for each outdated policy of a machine that the caller may list.
pub(crate) fn replaced_machine_findings(
    authz: &AuthorizationContext<'_>,
) -> Result<Vec<Finding>, Error> {
    let mut findings = Vec::new();
    for ((namespace, name), revoked) in model::revoked_machines(&authz.untracked())? {
        let Some(machine) = view::machine_named(authz, &namespace, &name)? else { continue };
        if !authz.is_allowed(Right::ListMachines, &Scope::Namespace(namespace.clone()))? {
            continue;
        }
        let fix = format!("strongroom machine show {name} --namespace {namespace}");
        for problem in escaped_forbids(authz, &revoked, machine.id)? {
            let message = format!("Machine {namespace}/{name}: {problem}.");
            findings.push(Finding::serious(FINDING, &message, &fix));
        }
    }
    Ok(findings)
}

/// Returns a finding for each policy that the caller may list, and whose `forbid` names a deleted key
/// but not the key that has taken its name.
pub(crate) fn replaced_key_findings(
    authz: &AuthorizationContext<'_>,
) -> Result<Vec<Finding>, Error> {
    let mut findings = Vec::new();
    for scope in view::cluster_and_namespace_scopes(authz)? {
        let stored = view::policies(authz, &scope, None, usize::MAX)?;
        if stored.iter().all(|(_, policy)| named_keys(&policy.text).is_empty())
            || !authz.is_allowed(Right::ListPolicies, &scope)?
        {
            continue;
        }
        let resource = authz.load_resource_untracked(scope.clone())?;
        for policy in resource.policies().filter(|policy| *policy.scope() == scope) {
            let named = named_keys(&policy.forbids_text());
            for id in &named {
                if let Some(old) = view::key_by_id(authz, *id)?
                    && let Some(name) = old.former_name()
                    && let Some(new) = view::key(authz, &old.namespace, name)?
                    && !named.contains(&new.id)
                {
                    let message = format!(
                        "The policy {} of {scope} has a `forbid` for the deleted key {id}, but not \
                         for the key that has taken its name {name}.",
                        policy.id()
                    );
                    let fix =
                        format!("Apply the policy's file again, or add the id {} to it.", new.id);
                    findings.push(Finding::serious(FINDING, &message, &fix));
                }
            }
        }
    }
    Ok(findings)
}

fn named_keys(policy: &str) -> BTreeSet<KeyId> {
    policy.split('"').filter_map(KeyId::parse).collect()
}

/// Fails if a new credential would let `machine` do what its revoked predecessor was forbidden.
pub(crate) fn check_no_outdated_forbid(
    authz: &AuthorizationContext<'_>,
    machine: &Machine,
) -> Result<(), Error> {
    let problems = RevokedMachines::read(authz)?.outdated_forbids(authz, machine)?;
    problems.first().map_or(Ok(()), |problem| {
        let name = &machine.name;
        Err(Error::WrongState(
            format!("the machine {name} cannot get a credential: {problem}").into(),
        ))
    })
}

fn restricts(policy: &Policy, machine: MachineId) -> bool {
    let id = format!("{MACHINE_ISSUER}/{machine}");
    policy.statements().iter().any(|statement| statement.restricts(PrincipalKind::Service, &id))
}

fn describe(
    authz: &AuthorizationContext<'_>,
    scope: &Scope,
    id: &Name,
    old_id: MachineId,
) -> Result<String, Error> {
    let policy = if authz.is_allowed(Right::ListPolicies, scope)? {
        format!("the policy {id} of {scope}")
    } else {
        "a policy that you may not read".to_owned()
    };
    Ok(format!(
        "{policy} restricts only the revoked machine with this name, which had the id {old_id}. \
         Apply the policy's file again, or replace or remove that id in the policy"
    ))
}
