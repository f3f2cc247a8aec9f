//! Lists who may perform an action. The cluster has no list of all callers, so the result is
//! derived from role bindings and the principal constraints of policies.

use std::cell::Cell;
use std::collections::HashMap;

use model::{Binding, Holder, Principal, Sighting, view};
use model_types::{AuthMethod, Scope, TokenRole};
use pipeline::{Caller, Error, Invocation, Seen, Sight, principal_of};
use policy::{Effect, Kind, Mentions, Policy, Principals, Statement};

use crate::analysis::explain::{Supposed, last_groups};
use crate::messages::{self, PermittedSubject};
use crate::service::Access;
use crate::render;

const LISTED_MAX: usize = 10_000;
/// The maximum number of role bindings per scope, and of principals with recorded groups, to scan.
const LOOKED_AT: usize = 100_000;
/// The work budget of one search, which blocks Raft apply while it runs. Matching one statement's
/// principal constraint costs one step.
const STEPS_MAX: usize = 1_000_000;
/// The cost, in budget steps, of reading a principal or evaluating a policy condition.
const STEPS_OF_MORE: usize = 50;

/// The principals that a role binding or `permit` statement applies to.
enum Whom {
    Holder(Holder),
    All(Option<Kind>),
}

struct Finding<'a> {
    sight: &'a Sight<'a>,
    call: &'a Supposed<'a>,
    /// The authentication method and MFA status to assume for all principals.
    came_by: (Option<AuthMethod>, bool),
    /// The last known members of each group. Empty unless the request asked for them.
    members: HashMap<String, Vec<&'a Principal>>,
    /// The `forbid` statements that may apply, each with its condition's result if that is the same
    /// for all principals.
    forbids: Vec<(&'a Policy, &'a Statement, Option<bool>)>,
    steps: Cell<usize>,
    found: Vec<PermittedSubject>,
}

/// A role binding or `permit` statement that grants access.
#[derive(Clone, Copy)]
enum Way<'a> {
    Binding(&'a Binding),
    Permit(&'a Policy, &'a Statement),
}

impl Access {
    /// Lists the principals and groups that may perform an action.
    pub async fn who_can(
        &self,
        invocation: &mut Invocation,
        asked: &messages::WhoCan,
    ) -> Result<Seen<messages::Permitted>, Error> {
        self.note_groups_for(invocation).await;
        let context = asked.context.clone().unwrap_or_default();
        let look = |sight: &Sight<'_>| {
            let call = &Supposed::of(sight, &asked.action, &context)?;
            let seen =
                if asked.seen { view::sightings(sight, None, LOOKED_AT)? } else { Vec::new() };
            let came_by = (context.method, context.mfa.unwrap_or(false));
            let mut finding = Finding {
                sight,
                call,
                came_by,
                members: members(&seen),
                forbids: Vec::new(),
                steps: Cell::new(0),
                found: Vec::new(),
            };
            let is_whole = call.is_frozen() || (finding.run()? && seen.len() < LOOKED_AT);
            let is_cut = !is_whole || finding.is_spent();
            finding.found.truncate(LISTED_MAX);
            finding.found.sort_by(|one, other| one.subject.cmp(&other.subject));
            Ok(messages::Permitted { subjects: finding.found, is_cut })
        };
        self.read(invocation, look).await
    }
}

impl<'a> Finding<'a> {
    /// Collects the permitted subjects. Returns false if there were too many role bindings to scan.
    fn run(&mut self) -> Result<bool, Error> {
        let call = self.call;
        let forbids = self.statements(Effect::Forbid);
        // Evaluate conditions on the method or MFA separately for each principal, because tokens
        // have fixed values for both.
        let is_common =
            |it: &Statement| !it.mentions().intersects(Mentions::METHOD | Mentions::MFA);
        let for_all = |it| is_common(it).then(|| self.holds(it, None)).flatten();
        let forbids = forbids.map(|(policy, forbid)| (policy, forbid, for_all(forbid)));
        self.forbids = forbids.filter(|(.., holds)| *holds != Some(false)).collect();
        for (policy, permit) in
            self.statements(Effect::Permit).filter(|(it, _)| call.heeds(it.scope()))
        {
            let whom = match permit.principals() {
                Principals::Any => Some(Whom::All(None)),
                Principals::All(kind) => Some(Whom::All(Some(*kind))),
                Principals::One(kind, id) => {
                    principal_of(*kind, id).map(Holder::Principal).map(Whom::Holder)
                }
                Principals::Group(_, id) => Holder::parse(&format!("group:{id}")).map(Whom::Holder),
                Principals::Nobody => None,
            };
            whom.map_or(Ok(()), |whom| self.add(&whom, Way::Permit(policy, permit)))?;
        }
        let mut is_whole = true;
        let scopes = call.site.scope.namespace().cloned().map(Scope::Namespace);
        for scope in [Scope::Cluster].into_iter().chain(scopes).filter(|scope| call.heeds(scope)) {
            let bindings = view::bindings(self.sight, &scope, None, LOOKED_AT)?;
            is_whole &= bindings.len() < LOOKED_AT;
            for binding in bindings.iter().filter(|it| it.role.has(call.right)) {
                self.add(&Whom::Holder(binding.holder.clone()), Way::Binding(binding))?;
            }
        }
        Ok(is_whole)
    }

    fn add(&mut self, whom: &Whom, way: Way<'_>) -> Result<(), Error> {
        let own = match way {
            Way::Binding(_) => "binding",
            Way::Permit(..) => "policy",
        };
        self.list(whom, way, own)?;
        if let Whom::Holder(group @ Holder::Group(..)) = whom
            && !self.is_spent()
        {
            let group = group.to_string();
            for member in self.members.get(&group).cloned().unwrap_or_default() {
                self.list(&Whom::Holder(Holder::Principal(member.clone())), way, &group)?;
            }
        }
        Ok(())
    }

    fn spend(&self, steps: usize) {
        self.steps.set(self.steps.get() + steps);
    }

    fn is_spent(&self) -> bool {
        self.found.len() > LISTED_MAX || self.steps.get() > STEPS_MAX
    }

    /// Adds the subject to the results, unless the grant's condition is known to be false or a
    /// `forbid` is known to match.
    fn list(&mut self, whom: &Whom, way: Way<'_>, via: &str) -> Result<(), Error> {
        if self.is_spent() {
            return Ok(());
        }
        self.spend(STEPS_OF_MORE + self.forbids.len());
        let caller = if let Whom::Holder(Holder::Principal(principal)) = whom {
            let groups = last_groups(self.sight, principal)?;
            let (method, mfa) = self.came_by;
            let Some(caller) = self.sight.imagine(principal, &groups, method, mfa)? else {
                return Ok(());
            };
            Some(caller)
        } else {
            None
        };
        let (mut is_certain, mut admin_of) =
            (caller.as_ref().is_none_or(|it| it.parent.is_none()), None);
        let (by, scope, role, text) = match way {
            Way::Binding(it) => {
                admin_of = (it.role == TokenRole::Admin && self.call.right.is_about_access())
                    .then(|| it.scope.level());
                (it.id.to_string(), &it.scope, Some(it.role.to_string()), None)
            }
            Way::Permit(policy, permit) => {
                match self.holds(permit, caller.as_ref()) {
                    Some(false) => return Ok(()),
                    holds => is_certain &= holds.is_some(),
                }
                (policy.id().to_string(), policy.scope(), None, self.call.text(policy))
            }
        };
        for (policy, forbid, for_all) in &self.forbids {
            let binds = admin_of.is_none_or(|level| level >= policy.scope().level());
            let Some(is_whole) = covers(forbid, whom, caller.as_ref()).filter(|_| binds) else {
                continue;
            };
            match for_all.or_else(|| self.holds(forbid, caller.as_ref())) {
                Some(false) => {}
                Some(true) if is_whole => return Ok(()),
                Some(true) | None => is_certain = false,
            }
        }
        let subject = match whom {
            Whom::Holder(holder) => holder.to_string(),
            Whom::All(None) => "*".to_owned(),
            Whom::All(Some(Kind::Token)) => "token:*".to_owned(),
            Whom::All(Some(Kind::User)) => "user:*".to_owned(),
            Whom::All(Some(Kind::Service)) => "service:*".to_owned(),
        };
        let (via, scope, conditional) = (via.to_owned(), scope.to_string(), !is_certain);
        self.found.push(PermittedSubject { subject, via, by, scope, role, conditional, text });
        Ok(())
    }

    /// Returns the policy statements with this effect that cover the requested action and resource.
    fn statements(
        &self,
        effect: Effect,
    ) -> impl Iterator<Item = (&'a Policy, &'a Statement)> + use<'a> {
        let Supposed { site, right, .. } = self.call;
        let all =
            site.policies().flat_map(|policy| policy.statements().iter().map(|it| (&**policy, it)));
        all.filter(move |(_, it)| {
            it.effect() == effect && it.has(*right) && it.is_on(&site.resource())
        })
    }

    /// Evaluates a statement's conditions. Returns `None` if they read unknown attributes or the
    /// work budget is exhausted.
    fn holds(&self, statement: &Statement, caller: Option<&Caller>) -> Option<bool> {
        let Supposed { site, right, context, known, .. } = self.call;
        let known = if caller.is_some() { *known | Mentions::PRINCIPAL } else { *known };
        let (method, mfa) = (self.came_by.0.unwrap_or(AuthMethod::Jwt), self.came_by.1);
        let anybody =
            policy::Caller::new(Kind::User, String::new(), String::new(), Vec::new(), method, mfa);
        let mut question = site.question(self.sight.caller(), *right, *context);
        question.caller = caller.map_or(&anybody, |caller| &caller.subject);
        (known.contains(statement.mentions()) && !self.is_spent()).then(|| {
            self.spend(if statement.is_conditional() { STEPS_OF_MORE } else { 0 });
            statement.holds(&question).unwrap_or(statement.effect() == Effect::Forbid)
        })
    }
}

fn members(seen: &[Sighting]) -> HashMap<String, Vec<&Principal>> {
    let mut members = HashMap::<_, Vec<_>>::new();
    for Sighting { principal, groups, .. } in seen {
        for group in render::groups(principal, groups) {
            members.entry(group).or_default().push(principal);
        }
    }
    members
}

/// Whether a `forbid` applies to all of the given principals (`Some(true)`), possibly to some
/// (`Some(false)`), or to none (`None`).
fn covers(forbid: &Statement, whom: &Whom, caller: Option<&Caller>) -> Option<bool> {
    if let Some(caller) = caller {
        return forbid.is_about(&caller.subject).then_some(true);
    }
    match (forbid.principals(), whom) {
        (Principals::Nobody, _)
        | (Principals::All(Kind::Token) | Principals::One(Kind::Token, _), Whom::Holder(_)) => None,
        (Principals::Any, _) => Some(true),
        (Principals::All(kind), Whom::All(Some(of))) => (kind == of).then_some(true),
        (Principals::Group(None, id), Whom::Holder(group)) => {
            Some(group.to_string() == format!("group:{id}"))
        }
        (Principals::All(_) | Principals::One(..) | Principals::Group(..), _) => Some(false),
    }
}
