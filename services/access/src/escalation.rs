//! The privilege-escalation check: callers cannot grant themselves a permission that they do not
//! have.
//!
//! The creator of a token or machine secret sees it, so a grant to that credential counts as a
//! grant to its creator. Each credential therefore stores its `persons`: the principals at the
//! start of its chain of creators. Two principals count as the same person if these sets overlap.
//!
//! A creator with every role at cluster scope is not recorded. Otherwise all tokens would count as
//! the same person as the bootstrap token.

use std::collections::BTreeSet;

use model::{Attribute, CredentialId, Principal, ResumeCredentials, RoleHolder, view};
use model_types::{AccessSource, MachineId, Minting, Namespace, Right, Scope, TokenRole};
use pipeline::{AuthorizationContext, Caller, Error, ProtectedResource, parse_policy_principal};
use policy::{Effect, Policy, PrincipalKind, PrincipalMatcher, Statement};

/// The maximum number of policies to search for a `forbid` that targets the caller. If there are
/// more, the check assumes that one does.
const TARGETED_FORBIDS_MAX: usize = 1_000;

pub(crate) struct EscalationCheck<'a> {
    authz: &'a AuthorizationContext<'a>,
    is_minting_open: bool,
    /// Whether the caller has every role at cluster scope.
    has_all_roles: bool,
    /// The caller, and the principals that created the caller's credential and so may know it.
    persons: BTreeSet<Principal>,
}

impl<'a> EscalationCheck<'a> {
    pub(crate) fn new(authz: &'a AuthorizationContext<'a>) -> Result<Self, Error> {
        let cluster = authz.load_resource(&Scope::Cluster)?;
        let caller = authz.caller();
        Ok(Self {
            authz,
            is_minting_open: view::minting(authz)? == Minting::Open,
            has_all_roles: TokenRole::ALL.iter().all(|role| has_role(&cluster, caller, *role)),
            persons: persons_and_creator(authz, &caller.principal)?.0,
        })
    }

    /// The principals to record as possibly knowing a token or secret that the caller creates.
    pub(crate) fn inherited_persons(&self) -> BTreeSet<Principal> {
        let creator = &self.authz.caller().principal;
        // If the creator is a token that another principal created, record only that original
        // principal. It already identifies the person who controls the whole chain of tokens.
        let is_intermediate = matches!(creator, Principal::Token(_)) && self.persons.len() > 1;
        let is_inherited =
            |person: &&Principal| !(self.has_all_roles || (is_intermediate && *person == creator));
        self.persons.iter().filter(is_inherited).cloned().collect()
    }

    /// Checks that the caller may grant `role` to a credential that the caller controls.
    pub(crate) fn check_role(&self, role: TokenRole, scope: &Scope) -> Result<(), Error> {
        let resource = self.authz.load_resource(scope)?;
        if self.is_exempt(&resource) {
            return Ok(());
        }
        if !has_role(&resource, self.authz.caller(), role) {
            return Err(escalation_error(format_args!("the role `{role}` in {scope}")));
        }
        self.check_forbids(&resource, &|right| role.has(right))
    }

    /// Checks that the caller may grant `role` to a child token. `forbid` policies need no check,
    /// because every request of a child is also authorized as its parent.
    pub(crate) fn check_child(&self, role: TokenRole, scope: &Scope) -> Result<(), Error> {
        if has_role(&self.authz.load_resource(scope)?, self.authz.caller(), role) {
            return Ok(());
        }
        Err(Error::AboveCeiling(format!("the parent does not hold the role `{role}` in {scope}")))
    }

    pub(crate) fn check_binding(
        &self,
        holder: &RoleHolder,
        role: TokenRole,
        scope: &Scope,
    ) -> Result<(), Error> {
        if self.is_own(holder)? { self.check_role(role, scope) } else { Ok(()) }
    }

    pub(crate) fn check_policy(&self, policy: &Policy) -> Result<(), Error> {
        for permit in permits(policy) {
            if self.may_be_own(permit.principals())? {
                self.check_permit(permit, self.authz.resource())?;
            }
        }
        Ok(())
    }

    /// Like [`Self::check_policy`], for the translation of an AWS key policy. It has one statement on
    /// each line. Those that the key's present policy has too grant nothing new.
    pub(crate) fn check_document_policy(&self, policy: &Policy) -> Result<(), Error> {
        let present = document_policies(self.authz.resource()).flat_map(|old| old.text().lines());
        let present: BTreeSet<_> = present.collect();
        let added: Vec<_> = policy.text().lines().filter(|line| !present.contains(line)).collect();
        if added.is_empty() {
            return Ok(());
        }
        let added = Policy::parse(policy.scope().clone(), policy.id().clone(), &added.join("\n"));
        self.check_policy(if added.is_readable() { &added } else { policy })
    }

    /// Checks that the caller already has all permissions of a machine, because a new secret lets
    /// the caller log in as that machine.
    pub(crate) fn check_secret(&self, id: MachineId) -> Result<(), Error> {
        // `simulate_caller` reads the machine's account record, and the commit fails if that record
        // changes in the meantime. This also detects concurrent changes to the machine's role
        // bindings, policies and profiles, because they update the same record.
        let machine = self.authz.simulate_caller(&Principal::Machine(id), &[], None, false)?;
        match machine.filter(|_| !self.has_all_roles) {
            Some(machine) => self.check_access_of(&machine.principal, Some(&machine)),
            None => Ok(()),
        }
    }

    /// Checks that the caller has all the access that a token or a secret of `principal` gives.
    /// `machine` is that principal, if it is a machine.
    fn check_access_of(
        &self,
        principal: &Principal,
        machine: Option<&Caller>,
    ) -> Result<(), Error> {
        for source in AccessSource::ALL {
            match source {
                AccessSource::Role => {
                    let holder = RoleHolder::Principal(principal.clone());
                    for binding in view::bindings_of(self.authz, &holder)? {
                        self.check_role(binding.role, &binding.scope)?;
                    }
                }
                AccessSource::Policy => {
                    machine.map_or(Ok(()), |machine| self.check_policies_of(machine))?;
                }
                AccessSource::Grant | AccessSource::Profile => {
                    self.check_uses(principal, *source)?;
                }
                // An AWS key policy is checked through its translation to Cedar. The other sources
                // need a client certificate, an ACME account's key or a certified key.
                AccessSource::KeyPolicy
                | AccessSource::Ownership
                | AccessSource::AcmeBinding
                | AccessSource::CertifiedKey => {}
            }
        }
        Ok(())
    }

    /// Checks that the caller is a `user` of each key that `source` lets `principal` use.
    fn check_uses(&self, principal: &Principal, source: AccessSource) -> Result<(), Error> {
        let scopes = view::access_scopes(self.authz, principal, source)?;
        scopes.iter().try_for_each(|scope| self.check_role(TokenRole::User, scope))
    }

    fn check_policies_of(&self, machine: &Caller) -> Result<(), Error> {
        let Principal::Machine(id) = machine.principal else { return Ok(()) };
        for (scope, id) in view::policies_naming(self.authz, id)? {
            let resource = self.authz.load_resource(&scope)?;
            let naming =
                resource.policies().filter(|policy| (policy.scope(), policy.id()) == (&scope, &id));
            for permit in naming.flat_map(|policy| permits(policy)) {
                if permit.matches_principal(&machine.subject) {
                    self.check_permit(permit, &resource)?;
                }
            }
        }
        Ok(())
    }

    /// Like [`Self::check_secret`], but a certificate can also fetch the KMIP objects that the machine
    /// owns. No role allows that, so the machine must own none or be the caller's own.
    pub(crate) fn check_certificate(
        &self,
        id: MachineId,
        namespace: &Namespace,
    ) -> Result<(), Error> {
        self.check_secret(id)?;
        let principal = Principal::Machine(id);
        let owned =
            view::keys_with(self.authz, (namespace, &Attribute::owner(&principal)), None, 1)?;
        if owned.is_empty()
            || self.has_all_roles
            || self.is_exempt(self.authz.resource())
            || self.is_own(&RoleHolder::Principal(principal))?
        {
            return Ok(());
        }
        Err(Error::AboveCeiling(
            "this credential for the machine could fetch its KMIP objects: ask the admin who created the \
             machine, or one with all roles"
                .into(),
        ))
    }

    /// Checks that the caller does not regain a lost permission by resuming a credential that they
    /// may know.
    pub(crate) fn check_resumption(&self, change: &ResumeCredentials) -> Result<(), Error> {
        if self.has_all_roles {
            return Ok(());
        }
        for credential in change.selected(self.authz)? {
            let Some(principal) = credential.principal else { continue };
            let holder = RoleHolder::Principal(principal.clone());
            if !self.is_own(&holder)? {
                continue;
            }
            if let CredentialId::Grant(_) = credential.id {
                self.check_role(TokenRole::User, &credential.scope)?;
            } else if let CredentialId::AcmeAccount(_) = credential.id {
                self.check_uses(&principal, AccessSource::AcmeBinding)?;
            } else if let Principal::Machine(id) = principal {
                self.check_secret(id)?;
            } else {
                self.check_access_of(&principal, None)?;
            }
        }
        Ok(())
    }

    /// Checks that the caller's roles, or an unconditional `Allow` in the key's AWS policy, allow every
    /// action that the policy statement `permit` grants. Other policies do not count, because they
    /// may have narrower conditions.
    fn check_permit(&self, permit: &Statement, resource: &ProtectedResource) -> Result<(), Error> {
        if self.is_exempt(resource) {
            return Ok(());
        }
        let applies = |right: Right| {
            permit.matches_action(right)
                && right.levels().iter().any(|level| *level >= resource.scope.level())
        };
        let is_allowed_by_document = |right: Right| {
            self.authz.caller().with_ancestors().all(|caller| {
                document_policies(resource).flat_map(permits).any(|allow| {
                    !allow.is_conditional()
                        && allow.matches_action(right)
                        && allow.matches_principal(&caller.subject)
                })
            })
        };
        let is_allowed_by_role = |right: &Right| {
            (self.has_all_roles || !resource.is_policy_only() || right.is_exempt_from_policy_only())
                && right.roles().any(|role| has_role(resource, self.authz.caller(), role))
        };
        let caller_has =
            |right: &Right| is_allowed_by_role(right) || is_allowed_by_document(*right);
        match permit.rights().filter(|right| applies(*right)).find(|right| !caller_has(right)) {
            Some(right) => Err(escalation_error(format_args!("`{right}` in {}", resource.scope))),
            None => self.check_forbids(resource, &applies),
        }
    }

    /// Rejects granting a permission to the caller's own new credential if a `forbid` policy denies
    /// the caller that permission, since the credential would bypass the policy. Checks the
    /// policies on `resource` and on the namespaces and keys inside it.
    fn check_forbids(
        &self,
        resource: &ProtectedResource,
        is_granted: &dyn Fn(Right) -> bool,
    ) -> Result<(), Error> {
        // Assume that a `forbid` applies whatever its conditions say. They may depend on a specific
        // key or request, so they cannot be evaluated here.
        let applies_to = |forbid: &Statement, Caller { subject, .. }: &Caller| {
            let is_named =
                *forbid.principals() != PrincipalMatcher::Any || forbid.names_caller(subject);
            forbid.matches_principal(subject) && (is_named || !self.has_all_roles)
        };
        let check = |resource: &ProtectedResource| {
            let all = resource.policies().flat_map(|policy| policy.statements());
            let mut forbids =
                all.filter(|it| it.is_targeted_forbid() && it.rights().any(is_granted));
            if forbids.any(|forbid| {
                self.authz.caller().with_ancestors().any(|caller| applies_to(forbid, caller))
            }) {
                return Err(forbid_escape_error(&resource.scope));
            }
            Ok(())
        };
        if self.authz.caller().details().is_some_and(|it| it.is_recovery) {
            return Ok(());
        }
        check(resource)?;
        // A `forbid` policy added between this scan and the commit is missed. That is safe: the
        // result is the same as if the new token had been created just before the policy.
        let mut scopes = view::targeted_forbid_scopes(
            self.authz,
            resource.scope.namespace(),
            TARGETED_FORBIDS_MAX + 1,
        )?;
        if scopes.len() > TARGETED_FORBIDS_MAX && !self.has_all_roles {
            return Err(forbid_escape_error(&resource.scope));
        }
        scopes.retain(|scope| resource.scope.contains(scope));
        scopes.dedup();
        scopes.into_iter().try_for_each(|scope| check(&self.authz.load_resource_untracked(scope)?))
    }

    fn is_exempt(&self, resource: &ProtectedResource) -> bool {
        let has = |role| has_role(resource, self.authz.caller(), role);
        self.is_minting_open && (has(TokenRole::Admin) || has(TokenRole::Operator))
    }

    /// Whether a policy's principal constraint could match the caller, or a token or machine that
    /// the caller has or could create.
    fn may_be_own(&self, principals: &PrincipalMatcher) -> Result<bool, Error> {
        let holder = match principals {
            PrincipalMatcher::Any
            | PrincipalMatcher::All(PrincipalKind::Token | PrincipalKind::Service) => {
                return Ok(true);
            }
            PrincipalMatcher::All(PrincipalKind::User) => {
                return Ok(self.persons.iter().any(|it| matches!(it, Principal::User(..))));
            }
            PrincipalMatcher::One(kind, id) => {
                parse_policy_principal(*kind, id).map(RoleHolder::Principal)
            }
            PrincipalMatcher::Group(_, id) => RoleHolder::parse(&format!("group:{id}")),
            PrincipalMatcher::Unsatisfiable => None,
        };
        holder.map_or(Ok(false), |holder| self.is_own(&holder))
    }

    fn is_own(&self, holder: &RoleHolder) -> Result<bool, Error> {
        let caller = self.authz.caller();
        match holder {
            RoleHolder::Principal(principal) => {
                let (persons, owner) = persons_and_creator(self.authz, principal)?;
                Ok(!persons.is_disjoint(&self.persons) || owner.as_ref() == Some(&caller.principal))
            }
            RoleHolder::Group(issuer, name) => {
                // If the caller is a token, the groups of the user who created it are unknown. To
                // be safe, assume that this user belongs to every group of their identity provider.
                let is_of_issuer =
                    |it: &Principal| *it != caller.principal && it.issuer() == Some(issuer);
                Ok(caller.subject.may_be_in(&format!("{issuer}/{name}"))
                    || self.persons.iter().any(is_of_issuer))
            }
        }
    }
}

/// Returns the principals that may know this principal's credential (including itself), and its
/// direct creator.
fn persons_and_creator(
    authz: &AuthorizationContext<'_>,
    principal: &Principal,
) -> Result<(BTreeSet<Principal>, Option<Principal>), Error> {
    let stored = match principal {
        Principal::Token(id) => view::token_details(authz, *id)?.map(|it| (it.persons, it.owner)),
        Principal::Machine(id) => view::machine(authz, *id)?.map(|mut it| {
            it.persons.extend(it.keepers.into_keys());
            (it.persons, Some(it.owner))
        }),
        Principal::User(..)
        | Principal::Service(..)
        | Principal::Cluster
        | Principal::Unrecognized(_) => None,
    };
    let (mut persons, owner) = stored.unwrap_or_default();
    persons.insert(principal.clone());
    Ok((persons, owner))
}

fn has_role(resource: &ProtectedResource, caller: &Caller, role: TokenRole) -> bool {
    caller.with_ancestors().all(|it| resource.roles_of(it).contains(role))
}

/// The Cedar translation of the AWS policy of `resource`, if that is a key with such a policy.
fn document_policies(resource: &ProtectedResource) -> impl Iterator<Item = &Policy> {
    resource.policies().map(|policy| &**policy).filter(|policy| {
        matches!(policy.scope(), Scope::Key(..)) && model::PolicyDocument::is_policy_id(policy.id())
    })
}

fn permits(policy: &Policy) -> impl Iterator<Item = &Statement> {
    policy.statements().iter().filter(|statement| statement.effect() == Effect::Permit)
}

fn forbid_escape_error(scope: &Scope) -> Error {
    Error::AboveCeiling(format!(
        "a forbid in {scope} may apply to you but not to the credential that gets this grant: \
         create a child token, which inherits the restriction, or ask another admin"
    ))
}

fn escalation_error(permission: std::fmt::Arguments<'_>) -> Error {
    Error::AboveCeiling(format!(
        "you do not hold {permission}, so you cannot grant it to yourself or to your own groups, \
         tokens or machines: ask another admin, or grant it to another person by name"
    ))
}
