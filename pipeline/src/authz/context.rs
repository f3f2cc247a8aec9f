//! The context in which one request is authorized: a state view, the caller and the resource.
//!
//! The pipeline checks the request's main permission before a service gets the context. The service
//! checks any further permissions, such as for a second key, a wider scope or each batch item.

mod admit;
mod approval;
mod effects;
mod grants;
mod new_key;

pub use approval::{ApprovalTally, approval_not_found};

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use identity::CredentialError;
use model::{
    ApprovalSubject, ApprovalTarget, Issuer, IssuerBody, Key, KeyVersion, Principal, ReadSet,
    ReadSetEntry, Record, Records, StateReadError, view,
};
use model_types::{AuthMethod, KeyId, KeyName, Namespace, Right, Roles, Scope, Time, Version};
use policy::{AttributeSet, Context, Verdict};
use values::FailedKeys;

use self::grants::GrantSearch;
use self::new_key::may_permit_some_key;
use crate::audit::pending_result::count_failure;
use crate::authn::authenticator::{AuthenticationFailure, Authenticator, SourceCheck, auth_method};
use crate::authn::caller::issued_subject;
use crate::authn::caller::{Caller, subject};
use crate::authz::resource::ProtectedResource;
use crate::authz::tracking_view::TrackingView;
use crate::cache::AuthorizationCache;
use crate::metrics::{POLICY_ERRORS, POLICY_MISMATCHES};
use crate::{Credential, EntityKind, Error, RequestContext};

/// The most Cedar statements evaluated for one request.
const EVALUATED_MAX: u32 = 20_000;
/// The approximate processor time of one such evaluation.
const EVALUATION_COST: Duration = Duration::from_micros(3);
/// The most bytes of policy ids in one audit leaf, which must also have room for a batch's keys and tags.
const RECORDED_POLICY_BYTES_MAX: usize = 4 << 10;

/// Gives a request handler access to the replicated state while its request is being authorized.
/// For state changes and cryptographic operations, it tracks the records that authorization depends
/// on, so that the commit can fail if any of them has changed.
pub struct AuthorizationContext<'a> {
    view: &'a TrackingView<'a>,
    cache: &'a AuthorizationCache,
    request: &'a RequestContext,
    caller: Arc<Caller>,
    resource: ProtectedResource,
    checks: RefCell<CheckResults>,
    grants: GrantSearch,
}

/// The accumulated results of one request's permission checks.
#[derive(Debug, Default)]
struct CheckResults {
    roles: Roles,
    /// The ids of the policies and grants that determined the result, for the audit record.
    policies: BTreeSet<String>,
    evaluated: u32,
    /// The granted permissions that an approval rule can cover.
    guarded: Vec<(String, Scope)>,
    /// Further keys that must not change between the request for an approval and its execution.
    approval_targets: Vec<ApprovalTarget>,
    /// Whether a policy or an ownership restriction applies, and so could forbid one of the
    /// request's effects. If not, the effects are computed only for approval rules.
    has_effect_guards: bool,
    /// Caches the latest successful check, because the items of a batch usually need the same
    /// permission.
    last_permitted: Option<AllowedCheck>,
    /// Whether a denial is reported to the caller as another error.
    has_hidden_denial: bool,
    /// The keys of the batch items that were refused, for the audit record.
    refused_keys: FailedKeys,
    /// A hash of the results of all permission checks, in order.
    history: u64,
}

#[derive(Debug)]
struct AllowedCheck {
    right: Right,
    key: KeyId,
    /// The key version and AAD for which the cached permission check succeeded. `None` if no policy
    /// reads either, in which case the result holds for every item of the batch.
    item: Option<(Version, Vec<u8>)>,
}

impl<'a> AuthorizationContext<'a> {
    pub(crate) fn new(
        cache: &'a AuthorizationCache,
        view: &'a TrackingView<'a>,
        request: &'a RequestContext,
        caller: Arc<Caller>,
    ) -> Result<Self, Error> {
        let resource = ProtectedResource::load(cache, view, request.scope())?;
        let checks =
            CheckResults { roles: resource.roles_of(&caller), ..CheckResults::default() }.into();
        Ok(Self { view, cache, request, caller, resource, checks, grants: GrantSearch::default() })
    }

    /// The time at which the request is authorized: the later of this node's clock and the state
    /// machine's clock.
    pub fn now(&self) -> Time {
        self.view.now
    }

    /// Makes this request's authorization expire at `end`. The state machine rejects the request if
    /// it commits after that time.
    pub fn expire_at(&self, end: Option<Time>) {
        self.view.expire_at(end);
    }

    /// Returns the request that is being authorized. Do not read its `progress` field, which is
    /// temporarily moved out during authorization.
    pub fn request(&self) -> &'a RequestContext {
        self.request
    }

    pub fn caller(&self) -> &Arc<Caller> {
        &self.caller
    }

    /// The resource that the request targets, with its access rules.
    pub fn resource(&self) -> &ProtectedResource {
        &self.resource
    }

    /// Loads the cluster, a namespace or a key with its access rules, for an additional permission
    /// check. The records read are checked for changes when the request commits.
    pub fn load_resource(&self, scope: &Scope) -> Result<ProtectedResource, Error> {
        if *scope == self.resource.scope {
            return Ok(self.resource.clone());
        }
        Ok(ProtectedResource::load(self.cache, self.view, scope.clone())?)
    }

    /// Loads the cluster, a namespace or a key with its access rules. Unlike with `load_resource`,
    /// the records read are not checked for changes when the request commits.
    pub fn load_resource_untracked(&self, scope: Scope) -> Result<ProtectedResource, Error> {
        Ok(ProtectedResource::load(self.cache, &self.view.untracked(), scope)?)
    }

    /// Returns the state without adding to the read set. Use it only for a record that never changes
    /// unless a record in the read set changes too.
    pub fn untracked(&self) -> impl Records + use<'a> {
        self.view.untracked()
    }

    /// Looks up a key in the request's namespace.
    pub fn key(&self, name: &KeyName) -> Result<Option<Arc<Key>>, Error> {
        match &self.resource.scope {
            Scope::Key(_, own) if own == name => Ok(self.resource.key.clone()),
            Scope::Cluster | Scope::Namespace(_) | Scope::Key(..) => {
                Ok(self.view.key(&self.request.namespace, name)?.map(Arc::new))
            }
        }
    }

    /// Fails if the request was built for a key that no longer has its name. The reads are tracked,
    /// so the state machine repeats this check at commit.
    pub(crate) fn check_resolved_keys(&self) -> Result<(), Error> {
        for resolved in &self.request.origin.hints.resolved_keys {
            let is_current = self.key(&resolved.name)?.is_some_and(|key| resolved.matches(&key));
            // A change that was already applied must get its result, and may itself have renamed the key.
            if !is_current && !view::was_applied(&self.view.untracked(), self.request.operation)? {
                return Err(Error::OutdatedLookup);
            }
        }
        Ok(())
    }

    pub fn version(&self, key: KeyId, version: Version) -> Result<Option<KeyVersion>, Error> {
        Ok(self.view.version(key, version)?)
    }

    pub fn issuer_body(&self, issuer: &Issuer) -> Result<Arc<IssuerBody>, Error> {
        Ok(self.cache.issuer(&self.view.untracked(), issuer)?)
    }

    /// The request attributes that Cedar policies can refer to.
    pub fn policy_context(&self) -> Context<'a> {
        let RequestContext { origin, attributes, .. } = self.request;
        Context {
            source: origin.source,
            now: self.now(),
            is_forwarded: origin.is_forwarded,
            is_sealed: attributes.is_sealed,
            new_key: attributes.making,
            key: attributes.new_key.as_deref(),
            granted_roles: attributes.giving,
            aws_action: self.request.aws_action(),
            aws_caller: attributes.aws_caller.as_deref(),
            ..Context::default()
        }
    }

    /// Like [`Self::policy_context`], for a use of the primary version of the key `name`.
    pub fn primary_version_context(&self, name: &KeyName) -> Result<Context<'a>, Error> {
        let version = self.key(name)?.map_or(0, |key| key.primary.0);
        Ok(Context { version, ..self.policy_context() })
    }

    /// Fails unless the caller also has the permission `right` on `scope`.
    pub fn require(&self, right: Right, scope: &Scope, context: Context<'_>) -> Result<(), Error> {
        self.require_on(&self.load_resource(scope)?, right, context)
    }

    /// Whether the caller has a permission. Use this to omit parts of a response instead of denying
    /// the request.
    pub fn is_allowed(&self, right: Right, scope: &Scope) -> Result<bool, Error> {
        Ok(!self.allowed_rights(scope, [right])?.is_empty())
    }

    /// Returns those of `rights` that the caller has on `scope`. For a key, policies see its primary
    /// version.
    pub fn allowed_rights(
        &self,
        scope: &Scope,
        rights: impl IntoIterator<Item = Right>,
    ) -> Result<Vec<Right>, Error> {
        let resource = self.load_resource(scope)?;
        let version = resource.key.as_ref().map_or(0, |key| key.primary.0);
        let context = Context { version, ..self.policy_context() };
        let mut allowed = Vec::new();
        for right in rights {
            if self.allows(&resource, right, context)? {
                allowed.push(right);
            }
        }
        Ok(allowed)
    }

    /// Whether roles, policies or grants give the caller a permission. Nothing is noted for the audit log.
    fn allows(
        &self,
        resource: &ProtectedResource,
        right: Right,
        context: Context<'_>,
    ) -> Result<bool, Error> {
        for caller in self.caller.with_ancestors() {
            let verdict = self.verdict(resource, caller, right, context);
            if !verdict.is_allowed
                && !may_permit_some_key(resource, caller, right, context, verdict.mentions)
                && self.find_grant(resource, (caller, &verdict), right, context)?.0.is_none()
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the namespaces in which the caller has some of `rights`, with those rights.
    pub fn namespaces_with(
        &self,
        rights: &[Right],
    ) -> Result<BTreeMap<Namespace, Vec<Right>>, Error> {
        let mut found = BTreeMap::new();
        for name in view::namespace_names(self)? {
            let scope = Scope::Namespace(name.clone());
            let allowed = self.allowed_rights(&scope, rights.iter().copied())?;
            if !allowed.is_empty() && self.load_resource(&scope)?.namespace_exists() {
                found.insert(name, allowed);
            }
        }
        Ok(found)
    }

    /// Fails unless the caller may use this key version with this AAD. Call it for every batch
    /// item.
    pub fn require_key_use(
        &self,
        right: Right,
        key: &Arc<Key>,
        version: Version,
        aad: &[u8],
    ) -> Result<(), Error> {
        let is_same = |last: &AllowedCheck| {
            (last.right, last.key) == (right, key.id)
                && last.item.as_ref().is_none_or(|it| it.0 == version && it.1 == aad)
        };
        if self.checks.borrow().last_permitted.as_ref().is_some_and(is_same) {
            return Ok(());
        }
        let is_own = self.resource.key.as_ref().is_some_and(|own| own.id == key.id);
        let other =
            (!is_own).then(|| self.resource.for_key(self.cache, self.view, key)).transpose()?;
        let context = Context { aad, version: version.0, ..self.policy_context() };
        self.require_on(other.as_ref().unwrap_or(&self.resource), right, context)
    }

    /// Tests whether a credential other than the caller's own would authenticate, for
    /// troubleshooting. This grants no access. If the credential is rejected, the inner `Err` holds
    /// the reason, if known.
    pub fn check_credential(
        &self,
        credential: &Credential,
    ) -> Result<Result<Caller, Option<CredentialError>>, Error> {
        let authenticator =
            Authenticator { cache: self.cache, view: self.view, source: SourceCheck::Anywhere };
        match authenticator.authenticate(credential) {
            Ok(caller) => Ok(Ok(caller)),
            Err(AuthenticationFailure::Rejected(reason)) => Ok(Err(Some(reason))),
            Err(AuthenticationFailure::Unknown | AuthenticationFailure::UnknownSigningKey(_)) => {
                Ok(Err(None))
            }
            Err(AuthenticationFailure::StateRead(error)) => Err(error.into()),
        }
    }

    /// Builds a `Caller` for `principal` without a credential, to simulate how its requests would
    /// be authorized. Returns `None` if that principal could not currently authenticate.
    pub fn simulate_caller(
        &self,
        principal: &Principal,
        groups: &[String],
        method: Option<AuthMethod>,
        mfa: bool,
    ) -> Result<Option<Caller>, Error> {
        let authenticator =
            Authenticator { cache: self.cache, view: self.view, source: SourceCheck::Anywhere };
        let mut body = None;
        let default_method = match principal {
            Principal::Token(id) => {
                let token = view::token(self, *id)?;
                return token
                    .map_or(Ok(None), |token| optional_caller(authenticator.token_caller(&token)));
            }
            Principal::Machine(id) => view::machine(self, *id)?.map(|_| AuthMethod::Machine),
            Principal::User(issuer, _) | Principal::Service(issuer, _) => {
                let Some(issuer) = view::issuer(self, issuer)? else { return Ok(None) };
                body = Some(self.issuer_body(&issuer)?);
                let is_suspended = self.is_suspended(&model::CredentialId::Issuer(issuer.name))?;
                (!is_suspended).then(|| auth_method(issuer.kind))
            }
            Principal::Cluster | Principal::Unrecognized(_) => None,
        };
        let Some(default_method) = default_method else { return Ok(None) };
        let login_method = method.unwrap_or(default_method);
        let subject = match body {
            Some(body) => issued_subject(principal, &body.config, groups, login_method, mfa),
            None => subject(principal, "", login_method, mfa),
        };
        let caller = authenticator.principal_caller(principal.clone(), subject, Time(u64::MAX));
        // A machine with a certificate is usually a KMIP client.
        let has_registered_certificate =
            default_method == AuthMethod::Machine && method == Some(AuthMethod::Certificate);
        optional_caller(caller.map(|caller| Caller { has_registered_certificate, ..caller }))
    }

    /// Whether a restore has suspended the credential.
    pub fn is_suspended(&self, id: &model::CredentialId) -> Result<bool, Error> {
        Ok(self.cache.is_suspended(&self.view.untracked(), id)?)
    }

    fn require_on(
        &self,
        resource: &ProtectedResource,
        right: Right,
        context: Context<'_>,
    ) -> Result<(), Error> {
        let (is_allowed, _) = self.evaluate(resource, right, context)?;
        if is_allowed { check_namespace(resource, right) } else { Err(Error::Forbidden) }
    }

    /// Returns whether roles, policies and grants allow `right`, and which request attributes the policies
    /// refer to.
    fn evaluate(
        &self,
        resource: &ProtectedResource,
        right: Right,
        context: Context<'_>,
    ) -> Result<(bool, AttributeSet), Error> {
        let mut checks = self.checks.borrow_mut();
        let mut mentions = AttributeSet::default();
        for caller in self.caller.with_ancestors() {
            self.check_cost()?;
            let verdict = self.verdict(resource, caller, right, context);
            self.view.cost.update(|cost| cost + EVALUATION_COST * verdict.evaluated);
            mentions = mentions | verdict.mentions;
            checks.add(&verdict)?;
            if !verdict.is_allowed {
                let (grant, read) =
                    self.find_grant(resource, (caller, &verdict), right, context)?;
                mentions = mentions | read;
                let Some(grant) = grant else {
                    checks.add_to_history(false);
                    return Ok((false, mentions));
                };
                checks.add_source(&format!("grant:{grant}"));
            }
        }
        checks.add_to_history(true);
        // A KMIP client cannot start without fetching its own keys.
        let is_own_get = || {
            right == Right::ExportKey
                && resource.ownership(&self.caller) == policy::Ownership::Owner
        };
        if right.can_need_approval() && !is_own_get() {
            checks.has_effect_guards |=
                self.caller.has_registered_certificate || !resource.is_role_based();
            let used = (right.to_string(), resource.scope.clone());
            if !checks.guarded.contains(&used) {
                checks.guarded.push(used);
            }
        }
        if let Some(key) =
            resource.key.as_ref().filter(|_| check_namespace(resource, right).is_ok())
        {
            let depends = mentions.intersects(AttributeSet::AAD | AttributeSet::VERSION);
            let item = depends.then(|| (Version(context.version), context.aad.to_vec()));
            checks.last_permitted = Some(AllowedCheck { right, key: key.id, item });
        }
        Ok((true, mentions))
    }

    fn verdict(
        &self,
        resource: &ProtectedResource,
        caller: &Caller,
        right: Right,
        context: Context<'_>,
    ) -> Verdict {
        let verdict = self.cache.verdicts.decide(&resource.policy_query(caller, right, context));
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

    /// Notes that the caller gets another error instead of a denial, so that it does not learn
    /// whether a key exists. The audit log still records a denial.
    pub fn note_hidden_denial(&self) {
        self.checks.borrow_mut().has_hidden_denial = true;
    }

    pub(crate) fn has_hidden_denial(&self) -> bool {
        self.checks.borrow().has_hidden_denial
    }

    /// Notes for the audit record that a batch item was refused before any key was used. `cause` is
    /// the key that refused it, and `other` is the other key of a re-encryption.
    pub fn note_refused_item(&self, error: &Error, cause: Option<KeyId>, other: Option<KeyId>) {
        count_failure(&mut self.checks.borrow_mut().refused_keys, error, cause, other);
    }

    pub(crate) fn take_refused_keys(&self) -> FailedKeys {
        std::mem::take(&mut self.checks.borrow_mut().refused_keys)
    }

    pub(crate) fn has_effect_guards(&self) -> bool {
        self.checks.borrow().has_effect_guards
    }

    /// Makes an approval of this cryptographic operation void if `key` is changed or replaced.
    pub fn add_approval_target(&self, key: &Key) {
        let target = ApprovalTarget::Key(key.namespace.clone(), key.name.clone());
        self.checks.borrow_mut().approval_targets.push(target);
    }

    pub(crate) fn take_approval_targets(&self) -> Vec<ApprovalTarget> {
        std::mem::take(&mut self.checks.borrow_mut().approval_targets)
    }

    /// What the permission checks so far mean for approval rules.
    pub(crate) fn take_approval_subject(&self) -> ApprovalSubject {
        let uses = std::mem::take(&mut self.checks.borrow_mut().guarded);
        let namespace = self.resource.scope.namespace().filter(|_| !uses.is_empty()).cloned();
        ApprovalSubject { namespace, uses, ..ApprovalSubject::default() }
    }

    /// Returns the records that were read to authorize the request, for validation at commit. Call
    /// this only once, because it clears the list.
    pub(crate) fn take_read_set(&self) -> Result<ReadSet, Error> {
        let untracked = || {
            Error::Internal("the operation read a record that cannot be validated at commit".into())
        };
        let mut entries = self.view.take_entries().ok_or_else(untracked)?;
        // Only the revision shows at commit that another key has taken the name.
        let needs_revision =
            !self.resource.is_role_based() || !self.request.origin.hints.resolved_keys.is_empty();
        if let Some(key) = self.resource.key.as_ref().filter(|_| !needs_revision) {
            for entry in &mut entries {
                if let ReadSetEntry::KeyRules { name, revision, .. } = entry {
                    revision.take_if(|_| key.name == name.as_str());
                }
            }
        }
        let CheckResults { roles, policies, .. } = self.checks.take();
        Ok(ReadSet {
            key: self.request.attributes.key().cloned(),
            by: self.caller.principal.clone(),
            roles,
            namespace: self.resource.scope.namespace().cloned(),
            policies: recorded_policies(policies),
            anchors: entries,
            valid_until: self.view.valid_until(),
        })
    }
}

impl AuthorizationContext<'_> {
    /// Adds to the request's estimated processor time. Call this before the work that it estimates, and
    /// return its error: the pipeline then waits for a CPU slot, and authorizes the request again.
    pub fn add_cost(&self, cost: Duration) -> Result<(), Error> {
        self.view.cost.update(|total| total + cost);
        self.check_cost()
    }

    /// Stops an authorization that has become too expensive to run without a CPU slot.
    pub(crate) fn check_cost(&self) -> Result<(), Error> {
        if self.view.cost.get() > self.view.cost_max { Err(Error::Superseded) } else { Ok(()) }
    }

    /// Notes that an item may be tried with `count` key versions, each of which processes its whole input.
    pub fn note_input_passes(&self, count: u32) {
        self.view.input_passes.update(|passes| passes.max(count));
    }

    /// Returns a hash of the results of the permission checks.
    pub(crate) fn check_history(&self) -> u64 {
        self.checks.borrow().history
    }
}

impl CheckResults {
    fn add_to_history(&mut self, is_allowed: bool) {
        self.history = self.history.wrapping_mul(1_000_003).wrapping_add(1 + u64::from(is_allowed));
    }

    fn add_source(&mut self, id: &str) {
        if !self.policies.contains(id) {
            self.policies.insert(id.to_owned());
        }
    }

    fn add(&mut self, verdict: &Verdict) -> Result<(), Error> {
        let permits = verdict.permits().filter(|_| verdict.is_allowed);
        for matched in verdict.forbids().chain(permits) {
            self.add_source(matched.policy.audit_name());
        }
        self.evaluated += verdict.evaluated;
        check_evaluated(self.evaluated)
    }
}

/// Returns the ids that fit into an audit leaf, followed by `omitted:<count>` if there are more.
fn recorded_policies(ids: BTreeSet<String>) -> Vec<String> {
    let count = ids.len();
    let mut bytes = 0;
    let fits = |id: &String| {
        bytes += id.len() + 1;
        bytes <= RECORDED_POLICY_BYTES_MAX
    };
    let mut recorded: Vec<_> = ids.into_iter().take_while(fits).collect();
    if recorded.len() < count {
        recorded.push(format!("omitted:{}", count - recorded.len()));
    }
    recorded
}

fn check_evaluated(count: u32) -> Result<(), Error> {
    if count <= EVALUATED_MAX {
        return Ok(());
    }
    let message =
        format!("the request needs more than {EVALUATED_MAX} policy evaluations: split the batch");
    Err(Error::Invalid(message.into()))
}

/// Fails if the namespace is missing or frozen. Call this after authorization, so that the error
/// does not reveal the namespace's status to unauthorized callers.
fn check_namespace(resource: &ProtectedResource, right: Right) -> Result<(), Error> {
    match resource.scope.namespace() {
        Some(name) if !resource.namespace_exists() => {
            Err(Error::not_found(EntityKind::Namespace, format!("the namespace {name}")))
        }
        Some(_) if resource.is_frozen() && !right.is_allowed_when_frozen() => Err(Error::Frozen),
        Some(_) | None => Ok(()),
    }
}

fn optional_caller(result: Result<Caller, AuthenticationFailure>) -> Result<Option<Caller>, Error> {
    match result {
        Ok(caller) => Ok(Some(caller)),
        Err(
            AuthenticationFailure::Unknown
            | AuthenticationFailure::Rejected(_)
            | AuthenticationFailure::UnknownSigningKey(_),
        ) => Ok(None),
        Err(AuthenticationFailure::StateRead(error)) => Err(error.into()),
    }
}

impl std::fmt::Debug for AuthorizationContext<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AuthorizationContext").finish_non_exhaustive()
    }
}

impl Records for AuthorizationContext<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StateReadError> {
        self.view.get(key)
    }

    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, StateReadError> {
        self.view.scan(prefix, after, limit)
    }
}

#[test]
fn policies_that_do_not_fit_into_a_leaf_are_counted() {
    let ids =
        |count| (0..count).map(|number: usize| format!("{number:015}")).collect::<BTreeSet<_>>();
    let fitting = RECORDED_POLICY_BYTES_MAX / 16;
    assert_eq!(recorded_policies(ids(fitting)), Vec::from_iter(ids(fitting)));
    assert_eq!(recorded_policies(ids(fitting + 3))[fitting..], ["omitted:3"]);
}
