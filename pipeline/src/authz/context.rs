//! The context in which one request is authorized: a state view, the caller and the resource.
//!
//! The pipeline checks the request's main permission before a service gets the context. The service
//! checks any further permissions, such as for a second key, a wider scope or each batch item.

mod admit;

use std::cell::RefCell;
use std::sync::Arc;

use identity::Refused;
use model::{
    Anchor, Basis, Broken, Issuer, IssuerBody, Key, KeyVersion, Principal, Record, Records, view,
};
use model_types::{AuthMethod, KeyId, KeyName, Right, Roles, Scope, Time, Version};
use policy::{Context, Mentions, Verdict};

use crate::authn::authenticator::{Authenticating, Source, Stranger, method_of};
use crate::authn::caller::{Caller, subject};
use crate::authz::resource::Site;
use crate::authz::tracking_view::Noting;
use crate::cache::Derived;
use crate::metrics::{POLICY_ERRORS, POLICY_MISMATCHES};
use crate::{Credential, EntityKind, Error, Invocation};

/// The most Cedar statements evaluated for one request. Evaluation blocks the state machine, so it
/// must be bounded.
const EVALUATED_MAX: u32 = 20_000;
/// The most policy ids listed in one audit leaf.
const NAMED_MAX: usize = 16;

/// A service's view of the state while a request is authorized. For changes and cryptographic
/// operations, it builds the read set that is validated at commit.
pub struct Sight<'a> {
    view: &'a Noting<'a>,
    derived: &'a Derived,
    invocation: &'a Invocation,
    caller: Arc<Caller>,
    site: Site,
    ruling: RefCell<Ruling>,
}

/// The accumulated results of one request's permission checks.
#[derive(Debug, Default)]
struct Ruling {
    roles: Roles,
    /// The sorted ids of the policies that determined the result, for the audit record.
    policies: Vec<String>,
    evaluated: u32,
    /// Caches the latest successful check, because the items of a batch usually need the same
    /// permission.
    last_permitted: Option<Permitted>,
}

#[derive(Debug)]
struct Permitted {
    right: Right,
    key: KeyId,
    /// The key version and AAD that were allowed, or `None` if no policy depends on them.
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

    /// The time of the decision: the later of this node's clock and the replicated clock.
    pub fn now(&self) -> Time {
        self.view.now
    }

    /// Makes the authorization decision expire at `end`, so that it cannot be committed later.
    pub fn holds_until(&self, end: Option<Time>) {
        self.view.holds_until(end);
    }

    /// The request that is being authorized. Its `progress` field is empty during the decision.
    pub fn request(&self) -> &'a Invocation {
        self.invocation
    }

    pub fn caller(&self) -> &Arc<Caller> {
        &self.caller
    }

    /// The resource that the request targets, with its access rules.
    pub fn site(&self) -> &Site {
        &self.site
    }

    /// Loads another resource with its access rules, and adds them to the read set.
    pub fn site_of(&self, scope: &Scope) -> Result<Site, Error> {
        if *scope == self.site.scope {
            return Ok(self.site.clone());
        }
        Ok(Site::of(self.derived, self.view, scope.clone())?)
    }

    /// Loads a resource with its access rules, without adding them to the read set.
    pub fn glance_at(&self, scope: Scope) -> Result<Site, Error> {
        Ok(Site::of(self.derived, &self.view.covered(), scope)?)
    }

    /// Looks up a key in the request's namespace.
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

    /// The request attributes that Cedar policies can refer to.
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

    /// Fails unless the caller also has the permission `right` on `scope`.
    pub fn permit(&self, right: Right, scope: &Scope, context: Context<'_>) -> Result<(), Error> {
        self.permit_at(&self.site_of(scope)?, right, context)
    }

    /// Whether the caller has a permission. Use this to omit parts of a response instead of denying
    /// the request.
    pub fn may(&self, right: Right, scope: &Scope) -> Result<bool, Error> {
        let site = self.site_of(scope)?;
        Ok(self.caller.line().all(|it| self.verdict(&site, it, right, self.context()).is_allowed))
    }

    /// Fails unless the caller may use this key version with this AAD. Call it for every batch
    /// item.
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

    /// Authenticates another party's credential for diagnostics, without granting any access. The
    /// inner error has the reason for a rejection, if known.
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

    /// Builds the caller that `principal` would be if it sent a request now, for policy simulation.
    /// Returns `None` if it could not authenticate.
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

    /// Returns whether roles and policies allow `right`, and which request attributes the policies
    /// refer to.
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
            tracing::error!(%right, "a cached policy decision differs from a full evaluation; the decision cache is \
                 now disabled");
        }
        verdict
    }

    /// Takes the decision's read set. Call this only once, because it empties the tracked reads.
    pub(crate) fn basis(&self) -> Result<Basis, Error> {
        let unanchored = || {
            Error::Internal("the operation read a record that cannot be validated at commit".into())
        };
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
            return Err(Error::Invalid(
                format!(
                    "the request needs more than {EVALUATED_MAX} policy evaluations: split the \
                     batch"
                )
                .into(),
            ));
        }
        Ok(())
    }
}

/// Fails if the namespace is missing or frozen. Call this after authorization, so that unauthorized
/// callers learn neither.
fn check_namespace(site: &Site, right: Right) -> Result<(), Error> {
    match site.scope.namespace() {
        Some(name) if !site.namespace_exists() => {
            Err(Error::not_found(EntityKind::Namespace, format!("the namespace {name}")))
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
        f.debug_struct("AuthorizationContext").finish_non_exhaustive()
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
