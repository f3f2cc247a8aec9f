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

use model::{Holder, Principal, view};
use model_types::{MachineId, Minting, Right, Scope, TokenRole};
use pipeline::{Caller, Error, Sight, Site, principal_of};
use policy::{Effect, Kind, Policy, Principals, Statement};

/// The maximum number of policies to search for a `forbid` that targets the caller. If there are
/// more, the check assumes that one does.
const SINGLING_MAX: usize = 1_000;

pub(crate) struct Ceiling<'a> {
    sight: &'a Sight<'a>,
    is_open: bool,
    /// Whether the caller has every role at cluster scope.
    holds_all: bool,
    /// The caller, and the principals that created the caller's credential and so may know it.
    persons: BTreeSet<Principal>,
}

impl<'a> Ceiling<'a> {
    pub(crate) fn of(sight: &'a Sight<'a>) -> Result<Self, Error> {
        let (cluster, caller) = (sight.site_of(&Scope::Cluster)?, sight.caller());
        Ok(Self {
            sight,
            is_open: view::minting(sight)? == Minting::Open,
            holds_all: TokenRole::ALL.iter().all(|role| has_role(&cluster, caller, *role)),
            persons: origin(sight, &caller.principal)?.0,
        })
    }

    /// The principals to record as possibly knowing a token or secret that the caller creates.
    pub(crate) fn heirs(&self) -> BTreeSet<Principal> {
        let maker = &self.sight.caller().principal;
        // Omit an intermediate token in a chain of creators, because the start of the chain already
        // identifies the person.
        let is_passed = matches!(maker, Principal::Token(_)) && self.persons.len() > 1;
        let is_heir = |person: &&Principal| !(self.holds_all || (is_passed && *person == maker));
        self.persons.iter().filter(is_heir).cloned().collect()
    }

    /// Checks that the caller may grant `role` to a credential that the caller controls.
    pub(crate) fn check_role(&self, role: TokenRole, scope: &Scope) -> Result<(), Error> {
        let site = self.sight.site_of(scope)?;
        if self.is_lifted(&site) {
            return Ok(());
        }
        if !has_role(&site, self.sight.caller(), role) {
            return Err(above(format_args!("the role `{role}` in {scope}")));
        }
        self.check_forbids(&site, &|right| role.has(right))
    }

    /// Checks that the caller may grant `role` to a child token. `forbid` policies need no check,
    /// because every request of a child is also authorized as its parent.
    pub(crate) fn check_child(&self, role: TokenRole, scope: &Scope) -> Result<(), Error> {
        if has_role(&self.sight.site_of(scope)?, self.sight.caller(), role) {
            return Ok(());
        }
        Err(Error::AboveCeiling(format!("the parent does not hold the role `{role}` in {scope}")))
    }

    pub(crate) fn check_binding(
        &self,
        holder: &Holder,
        role: TokenRole,
        scope: &Scope,
    ) -> Result<(), Error> {
        if self.is_own(holder)? { self.check_role(role, scope) } else { Ok(()) }
    }

    pub(crate) fn check_policy(&self, policy: &Policy) -> Result<(), Error> {
        for permit in permits(policy) {
            if self.may_be_own(permit.principals())? {
                self.check_permit(permit, self.sight.site())?;
            }
        }
        Ok(())
    }

    /// Checks that the caller already has all permissions of a machine, because a new secret lets
    /// the caller log in as that machine.
    pub(crate) fn check_secret(&self, id: MachineId) -> Result<(), Error> {
        let principal = Principal::Machine(id);
        // This adds the machine's account to the read set. Its revision covers the bindings and
        // policies read below.
        let machine = self.sight.imagine(&principal, &[], None, false)?;
        let Some(machine) = machine.filter(|_| !self.holds_all) else { return Ok(()) };
        for binding in view::bindings_of(self.sight, &Holder::Principal(principal))? {
            self.check_role(binding.role, &binding.scope)?;
        }
        for (scope, id) in view::policies_naming(self.sight, id)? {
            let site = self.sight.site_of(&scope)?;
            let naming = site.policies().filter(|it| (it.scope(), it.id()) == (&scope, &id));
            for permit in naming.flat_map(|policy| permits(policy)) {
                if permit.is_about(&machine.subject) {
                    self.check_permit(permit, &site)?;
                }
            }
        }
        Ok(())
    }

    /// Checks that the caller's roles include everything that `permit` grants. Permissions from
    /// other policies do not count, because they may have narrower conditions.
    fn check_permit(&self, permit: &Statement, site: &Site) -> Result<(), Error> {
        if self.is_lifted(site) {
            return Ok(());
        }
        let applies = |right: Right| {
            permit.has(right) && right.levels().iter().any(|level| *level >= site.scope.level())
        };
        let is_held = |right: &Right| {
            (self.holds_all || !site.is_policy_only() || right.outlasts_policy_only())
                && right.roles().any(|role| has_role(site, self.sight.caller(), role))
        };
        match permit.rights().filter(|right| applies(*right)).find(|right| !is_held(right)) {
            Some(right) => Err(above(format_args!("`{right}` in {}", site.scope))),
            None => self.check_forbids(site, &applies),
        }
    }

    /// Rejects a grant that would let the caller escape a `forbid` policy by using a new
    /// credential. Checks this scope and all scopes inside it.
    fn check_forbids(&self, site: &Site, is_given: &dyn Fn(Right) -> bool) -> Result<(), Error> {
        // Ignore policy conditions, because they may depend on a specific key or request.
        let binds = |forbid: &Statement, Caller { subject, .. }: &Caller| {
            let is_named = *forbid.principals() != Principals::Any || forbid.names(subject);
            forbid.is_about(subject) && (is_named || !self.holds_all)
        };
        let check = |site: &Site| {
            let all = site.policies().flat_map(|policy| policy.statements());
            let mut forbids = all.filter(|it| it.singles_out() && it.rights().any(is_given));
            if forbids.any(|forbid| self.sight.caller().line().any(|caller| binds(forbid, caller)))
            {
                return Err(singled_out(&site.scope));
            }
            Ok(())
        };
        if self.sight.caller().details().is_some_and(|it| it.is_recovery) {
            return Ok(());
        }
        check(site)?;
        // This scan need not be validated at commit: a token that races with a new `forbid` is
        // equivalent to one created just before it.
        let mut scopes = view::singling_out(self.sight, site.scope.namespace(), SINGLING_MAX + 1)?;
        if scopes.len() > SINGLING_MAX && !self.holds_all {
            return Err(singled_out(&site.scope));
        }
        scopes.retain(|scope| site.scope.contains(scope));
        scopes.dedup();
        scopes.into_iter().try_for_each(|scope| check(&self.sight.glance_at(scope)?))
    }

    fn is_lifted(&self, site: &Site) -> bool {
        let has = |role| has_role(site, self.sight.caller(), role);
        self.is_open && (has(TokenRole::Admin) || has(TokenRole::Operator))
    }

    /// Whether a policy's principal constraint could match the caller, or a token or machine that
    /// the caller has or could create.
    fn may_be_own(&self, principals: &Principals) -> Result<bool, Error> {
        let holder = match principals {
            Principals::Any | Principals::All(Kind::Token | Kind::Service) => return Ok(true),
            Principals::All(Kind::User) => {
                return Ok(self.persons.iter().any(|it| matches!(it, Principal::User(..))));
            }
            Principals::One(kind, id) => principal_of(*kind, id).map(Holder::Principal),
            Principals::Group(_, id) => Holder::parse(&format!("group:{id}")),
            Principals::Nobody => None,
        };
        holder.map_or(Ok(false), |holder| self.is_own(&holder))
    }

    fn is_own(&self, holder: &Holder) -> Result<bool, Error> {
        let caller = self.sight.caller();
        match holder {
            Holder::Principal(principal) => {
                let (persons, owner) = origin(self.sight, principal)?;
                Ok(!persons.is_disjoint(&self.persons) || owner.as_ref() == Some(&caller.principal))
            }
            Holder::Group(issuer, name) => {
                // A token does not record its creator's groups, so treat it as a member of every
                // group of the creator's issuer.
                let is_of_issuer =
                    |it: &Principal| *it != caller.principal && it.issuer() == Some(issuer);
                Ok(caller.subject.groups().contains(&format!("{issuer}/{name}"))
                    || self.persons.iter().any(is_of_issuer))
            }
        }
    }
}

/// Returns the principals that may know this principal's credential (including itself), and its
/// direct creator.
fn origin(
    sight: &Sight<'_>,
    principal: &Principal,
) -> Result<(BTreeSet<Principal>, Option<Principal>), Error> {
    let found = match principal {
        Principal::Token(id) => view::token_details(sight, *id)?.map(|it| (it.persons, it.owner)),
        Principal::Machine(id) => view::machine(sight, *id)?.map(|mut it| {
            it.persons.extend(it.keepers.into_keys());
            (it.persons, Some(it.owner))
        }),
        Principal::User(..)
        | Principal::Service(..)
        | Principal::Cluster
        | Principal::Recorded(_) => None,
    };
    let (mut persons, owner) = found.unwrap_or_default();
    persons.insert(principal.clone());
    Ok((persons, owner))
}

fn has_role(site: &Site, caller: &Caller, role: TokenRole) -> bool {
    caller.line().all(|it| site.roles_of(it).contains(role))
}

fn permits(policy: &Policy) -> impl Iterator<Item = &Statement> {
    policy.statements().iter().filter(|statement| statement.effect() == Effect::Permit)
}

fn singled_out(scope: &Scope) -> Error {
    Error::AboveCeiling(format!(
        "a forbid in {scope} may apply to you but not to the credential that gets this grant: \
         create a child token, which inherits the restriction, or ask another admin"
    ))
}

fn above(what: std::fmt::Arguments<'_>) -> Error {
    Error::AboveCeiling(format!(
        "you do not hold {what}, so you cannot grant it to yourself or to your own groups, \
         tokens or machines: ask another admin, or grant it to another person by name"
    ))
}
