//! The view on which one request is decided, with its caller and its resource.
//!
//! The lane asks for the right of the request before a verb gets this. The verb asks for each further one: of a
//! second key, of a wider scope, of each item of a batch.

mod admit;

use std::cell::RefCell;
use std::sync::Arc;

use identity::Refused;
use model::{
    Anchor, Basis, Broken, Issuer, IssuerBody, Key, KeyVersion, Principal, Record, Records, view,
};
use model_types::{AuthMethod, KeyId, KeyName, Right, Roles, Scope, Time, Version};
use policy::{Context, Mentions, Verdict};

use crate::authenticate::{Authenticating, Source, Stranger, method_of};
use crate::caller::{Caller, subject};
use crate::derived::Derived;
use crate::metrics::{POLICY_ERRORS, POLICY_MISMATCHES};
use crate::noting::Noting;
use crate::site::Site;
use crate::{Credential, Error, Invocation};

/// Statements that Cedar evaluates for one request. Nothing is applied meanwhile.
const EVALUATED_MAX: u32 = 20_000;
/// Policies that a leaf names.
const NAMED_MAX: usize = 16;

pub struct Sight<'a> {
    view: &'a Noting<'a>,
    derived: &'a Derived,
    invocation: &'a Invocation,
    caller: Arc<Caller>,
    site: Site,
    ruling: RefCell<Ruling>,
}

/// What the rights of a request have come to so far.
#[derive(Debug, Default)]
struct Ruling {
    roles: Roles,
    /// Sorted.
    policies: Vec<String>,
    evaluated: u32,
    /// The items of a batch mostly ask for the same.
    last_permitted: Option<Permitted>,
}

#[derive(Debug)]
struct Permitted {
    right: Right,
    key: KeyId,
    /// `None` where no policy asks for them.
    item: Option<(Version, Vec<u8>)>,
}

impl<'a> Sight<'a> {
    pub(crate) fn new(
        derived: &'a Derived,
        view: &'a Noting<'a>,
        invocation: &'a Invocation,
        caller: Arc<Caller>,
    ) -> Result<Self, Error> {
        let site = Site::of(derived, view, invocation.scope())?;
        let ruling = Ruling { roles: site.roles_of(&caller), ..Ruling::default() }.into();
        Ok(Self { view, derived, invocation, caller, site, ruling })
    }

    /// The time of the decision: the later of this node's clock and the log's.
    pub fn now(&self) -> Time {
        self.view.now
    }

    /// The decision would be another one from this time on.
    pub fn holds_until(&self, end: Option<Time>) {
        self.view.holds_until(end);
    }

    pub fn caller(&self) -> &Arc<Caller> {
        &self.caller
    }

    /// What the request is about.
    pub fn site(&self) -> &Site {
        &self.site
    }

    pub fn site_of(&self, scope: &Scope) -> Result<Site, Error> {
        if *scope == self.site.scope {
            return Ok(self.site.clone());
        }
        Ok(Site::of(self.derived, self.view, scope.clone())?)
    }

    /// The same, without that the decision rests on it.
    pub fn glance_at(&self, scope: Scope) -> Result<Site, Error> {
        Ok(Site::of(self.derived, &self.view.covered(), scope)?)
    }

    /// A key of the request's namespace.
    pub fn key(&self, name: &KeyName) -> Result<Option<Key>, Error> {
        match &self.site.scope {
            Scope::Key(_, own) if own == name => Ok(self.site.key.as_deref().cloned()),
            Scope::Cluster | Scope::Namespace(_) | Scope::Key(..) => {
                Ok(self.view.key(&self.invocation.namespace, name)?)
            }
        }
    }

    pub fn version(&self, key: KeyId, version: Version) -> Result<Option<KeyVersion>, Error> {
        Ok(self.view.version(key, version)?)
    }

    pub fn issuer_body(&self, issuer: &Issuer) -> Result<Arc<IssuerBody>, Error> {
        Ok(self.derived.issuer(&self.view.covered(), issuer)?)
    }

    /// What policies know of this request.
    pub fn context(&self) -> Context<'static> {
        let Invocation { origin, about, .. } = self.invocation;
        Context {
            source: origin.source,
            now: self.now(),
            is_forwarded: origin.is_forwarded,
            is_sealed: about.is_sealed,
            making: about.making,
            giving: about.giving,
            ..Context::default()
        }
    }

    /// Refuses unless the caller has this right too.
    pub fn permit(&self, right: Right, scope: &Scope, context: Context<'_>) -> Result<(), Error> {
        self.permit_at(&self.site_of(scope)?, right, context)
    }

    /// Whether he has it, for an answer that shows less without it.
    pub fn may(&self, right: Right, scope: &Scope) -> Result<bool, Error> {
        let site = self.site_of(scope)?;
        Ok(self.caller.line().all(|it| self.verdict(&site, it, right, self.context()).is_allowed))
    }

    /// For each use of a version.
    pub fn permit_use(
        &self,
        right: Right,
        key: &Arc<Key>,
        version: Version,
        aad: &[u8],
    ) -> Result<(), Error> {
        let is_same = |last: &Permitted| {
            (last.right, last.key) == (right, key.id)
                && last.item.as_ref().is_none_or(|it| it.0 == version && it.1 == aad)
        };
        if self.ruling.borrow().last_permitted.as_ref().is_some_and(is_same) {
            return Ok(());
        }
        let is_own = self.site.key.as_ref().is_some_and(|own| own.id == key.id);
        let other = (!is_own).then(|| self.site.at(self.derived, self.view, key)).transpose()?;
        let context = Context { aad, version: version.0, ..self.context() };
        self.permit_at(other.as_ref().unwrap_or(&self.site), right, context)
    }

    /// Authenticates another party's credential, to explain the result. It grants nothing. The error has the reason
    /// if one is known.
    pub fn check_credential(
        &self,
        credential: &Credential,
    ) -> Result<Result<Caller, Option<Refused>>, Error> {
        let authenticating =
            Authenticating { derived: self.derived, view: self.view, source: Source::Anywhere };
        match authenticating.caller(credential) {
            Ok(caller) => Ok(Ok(caller)),
            Err(Stranger::Rejected(reason)) => Ok(Err(Some(reason))),
            Err(Stranger::Unknown | Stranger::KeyOf(_)) => Ok(Err(None)),
            Err(Stranger::Broken(broken)) => Err(broken.into()),
        }
    }

    /// Somebody as he would be if he called now, to ask about. `None` for a token or a machine that can not.
    pub fn imagine(
        &self,
        principal: &Principal,
        groups: &[String],
        method: Option<AuthMethod>,
        mfa: bool,
    ) -> Result<Option<Caller>, Error> {
        let asking =
            Authenticating { derived: self.derived, view: self.view, source: Source::Anywhere };
        let usual = match principal {
            Principal::Token(id) => {
                let token = view::token(self, *id)?;
                return token.map_or(Ok(None), |token| imagined(asking.of_token(&token)));
            }
            Principal::Machine(id) => view::machine(self, *id)?.map(|_| AuthMethod::Machine),
            Principal::User(issuer, _) | Principal::Service(issuer, _) => {
                view::issuer(self, issuer)?.map(|issuer| method_of(issuer.kind))
            }
            Principal::Cluster | Principal::Recorded(_) => None,
        };
        let Some(usual) = usual else { return Ok(None) };
        let subject = subject(principal, ("", groups), method.unwrap_or(usual), mfa);
        imagined(asking.of_principal(principal.clone(), subject, Time(u64::MAX)))
    }

    fn permit_at(&self, site: &Site, right: Right, context: Context<'_>) -> Result<(), Error> {
        match self.judge(site, right, context)? {
            (true, _) => check_namespace(site, right),
            (false, _) => Err(Error::Forbidden),
        }
    }

    /// Whether roles and policies permit it, and what of the context they ask for.
    fn judge(
        &self,
        site: &Site,
        right: Right,
        context: Context<'_>,
    ) -> Result<(bool, Mentions), Error> {
        let (mut ruling, mut mentions) = (self.ruling.borrow_mut(), Mentions::default());
        for caller in self.caller.line() {
            let verdict = self.verdict(site, caller, right, context);
            mentions = mentions | verdict.mentions;
            ruling.note(&verdict)?;
            if !verdict.is_allowed {
                return Ok((false, mentions));
            }
        }
        if let Some(key) = site.key.as_ref().filter(|_| check_namespace(site, right).is_ok()) {
            let depends = mentions.intersects(Mentions::AAD | Mentions::VERSION);
            let item = depends.then(|| (Version(context.version), context.aad.to_vec()));
            ruling.last_permitted = Some(Permitted { right, key: key.id, item });
        }
        Ok((true, mentions))
    }

    fn verdict(&self, site: &Site, caller: &Caller, right: Right, context: Context<'_>) -> Verdict {
        let verdict = self.derived.verdicts.decide(&site.question(caller, right, context));
        if verdict.erred > 0 {
            POLICY_ERRORS.inc();
        }
        if verdict.is_mismatch {
            POLICY_MISMATCHES.inc();
            tracing::error!(%right, "a kept verdict differs from that of all policies: none is kept any more");
        }
        verdict
    }

    /// All that the decision rested on. Nothing is noted twice, so this is asked once.
    pub(crate) fn basis(&self) -> Result<Basis, Error> {
        let unanchored = || Error::Internal("a use rests on a record that nothing compares".into());
        let mut anchors = self.view.take_anchors().ok_or_else(unanchored)?;
        if let Some(key) = self.site.key.as_ref().filter(|_| self.site.is_plain()) {
            for anchor in &mut anchors {
                if let Anchor::KeyRules { name, revision, .. } = anchor {
                    revision.take_if(|_| key.name == name.as_str());
                }
            }
        }
        let Ruling { roles, policies, .. } = self.ruling.take();
        Ok(Basis {
            key: self.invocation.about.key().cloned(),
            by: self.caller.principal.clone(),
            roles,
            namespace: self.site.scope.namespace().cloned(),
            policies,
            anchors,
            valid_until: self.view.valid_until(),
        })
    }
}

impl Ruling {
    fn note(&mut self, verdict: &Verdict) -> Result<(), Error> {
        let permits = verdict.permits().filter(|_| verdict.is_allowed);
        for decided in verdict.forbids().chain(permits) {
            let id = decided.policy.recorded();
            if self.policies.len() < NAMED_MAX
                && let Err(at) = self.policies.binary_search_by(|it| it.as_str().cmp(id))
            {
                self.policies.insert(at, id.to_owned());
            }
        }
        self.evaluated += verdict.evaluated;
        if self.evaluated > EVALUATED_MAX {
            return Err(Error::Invalid(format!(
                "that takes more than {EVALUATED_MAX} evaluations of policies: split the batch"
            )));
        }
        Ok(())
    }
}

/// Told only to those who may otherwise.
fn check_namespace(site: &Site, right: Right) -> Result<(), Error> {
    match site.scope.namespace() {
        Some(name) if !site.namespace_exists() => {
            Err(Error::NotFound(format!("the namespace {name}")))
        }
        Some(_) if site.is_frozen() && !right.outlasts_freeze() => Err(Error::Frozen),
        Some(_) | None => Ok(()),
    }
}

fn imagined(found: Result<Caller, Stranger>) -> Result<Option<Caller>, Error> {
    match found {
        Ok(caller) => Ok(Some(caller)),
        Err(Stranger::Unknown | Stranger::Rejected(_) | Stranger::KeyOf(_)) => Ok(None),
        Err(Stranger::Broken(broken)) => Err(broken.into()),
    }
}

impl std::fmt::Debug for Sight<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sight").finish_non_exhaustive()
    }
}

impl Records for Sight<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Broken> {
        self.view.get(key)
    }

    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, Broken> {
        self.view.scan(prefix, after, limit)
    }
}
