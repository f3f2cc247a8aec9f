//! Who may do something: read off the bindings and the heads of policies, since nobody knows all callers.

use decision::{Caller, Error, Invocation, Seen, Sight, principal_of};
use domain::{Binding, Holder, Sighting, view};
use policy::{Effect, Kind, Mentions, Policy, Principals, Statement};
use terms::{AuthMethod, Scope, TokenRole};
use wire::PermittedSubject;

use crate::explain::{Supposed, last_groups};
use crate::service::Access;

const LISTED_MAX: usize = 10_000;
/// Bindings of one scope, and principals with groups, that are looked at.
const LOOKED_AT: usize = 100_000;

/// Those whom one binding or one permit is for.
enum Whom {
    Holder(Holder),
    All(Option<Kind>),
}

struct Finding<'a> {
    sight: &'a Sight<'a>,
    call: &'a Supposed<'a>,
    /// How callers are supposed to have come in.
    came_by: (Option<AuthMethod>, bool),
    /// Empty unless they were asked for.
    seen: Vec<Sighting>,
    found: Vec<PermittedSubject>,
}

/// What permits.
#[derive(Clone, Copy)]
enum Way<'a> {
    Binding(&'a Binding),
    Permit(&'a Policy, &'a Statement),
}

impl Access {
    pub async fn who_can(
        &self,
        invocation: &Invocation,
        asked: &wire::WhoCan,
    ) -> Result<Seen<wire::Permitted>, Error> {
        self.note_groups_for(invocation).await;
        let context = asked.context.clone().unwrap_or_default();
        let look = |sight: &Sight<'_>| {
            let call = &Supposed::of(sight, invocation, &asked.action, &context)?;
            let seen =
                if asked.seen { view::sightings(sight, None, LOOKED_AT)? } else { Vec::new() };
            let came_by = (context.method, context.mfa.unwrap_or(false));
            let mut finding = Finding { sight, call, came_by, seen, found: Vec::new() };
            let is_whole = call.is_frozen() || finding.run()?;
            let is_cut = !is_whole || finding.found.len() > LISTED_MAX;
            finding.found.truncate(LISTED_MAX);
            finding.found.sort_by(|one, other| one.subject.cmp(&other.subject));
            Ok(wire::Permitted { subjects: finding.found, is_cut })
        };
        self.read(invocation, look).await
    }
}

impl<'a> Finding<'a> {
    /// Returns whether everything was looked at.
    fn run(&mut self) -> Result<bool, Error> {
        let call = self.call;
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
        let mut is_whole = self.seen.len() < LOOKED_AT;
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
        if let Whom::Holder(group @ Holder::Group(issuer, name)) = whom {
            let is_in =
                |it: &&Sighting| it.principal.issuer() == Some(issuer) && it.groups.contains(name);
            let members: Vec<_> =
                self.seen.iter().filter(is_in).map(|it| it.principal.clone()).collect();
            for member in members {
                self.list(&Whom::Holder(Holder::Principal(member)), way, &group.to_string())?;
            }
        }
        Ok(())
    }

    /// Unless a condition is known to fail, or a forbid to match.
    fn list(&mut self, whom: &Whom, way: Way<'_>, via: &str) -> Result<(), Error> {
        if self.found.len() > LISTED_MAX {
            return Ok(());
        }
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
        for (policy, forbid) in self.statements(Effect::Forbid) {
            let binds = admin_of.is_none_or(|level| level >= policy.scope().level());
            match (
                covers(forbid, whom, caller.as_ref()).filter(|_| binds),
                self.holds(forbid, caller.as_ref()),
            ) {
                (None, _) | (_, Some(false)) => {}
                (Some(true), Some(true)) => return Ok(()),
                (Some(_), _) => is_certain = false,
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

    /// Those that are about this right on this resource.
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

    /// `None` where its conditions ask for what is not known.
    fn holds(&self, statement: &Statement, caller: Option<&Caller>) -> Option<bool> {
        let Supposed { site, right, context, known, .. } = self.call;
        let known = if caller.is_some() { *known | Mentions::PRINCIPAL } else { *known };
        let (method, mfa) = (self.came_by.0.unwrap_or(AuthMethod::Jwt), self.came_by.1);
        let anybody =
            policy::Caller::new(Kind::User, String::new(), String::new(), Vec::new(), method, mfa);
        let mut question = site.question(self.sight.caller(), *right, *context);
        question.caller = caller.map_or(&anybody, |caller| &caller.subject);
        let holds = || statement.holds(&question).unwrap_or(statement.effect() == Effect::Forbid);
        known.contains(statement.mentions()).then(holds)
    }
}

/// Whether a forbid is about all of them (`true`), about some (`false`), or about none.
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
