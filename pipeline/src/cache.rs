//! Caches parsed policies, roles and verified credentials, each with the revision it was derived
//! from.

mod generational;

use std::sync::{Arc, OnceLock};

use model::{
    Account, CredentialId, Issuer, IssuerBody, Key, Principal, Records, RoleHolder, StateReadError,
    TokenDetails, view,
};
use model_types::{Name, Revision, Scope, TokenId};
use policy::{KeyPolicy, Policy, Rules, VerdictCache};

use crate::authn::caller::{DirectRoles, VerifiedCredential};
use crate::cache::generational::BoundedCache;

#[derive(Debug)]
pub(crate) struct AuthorizationCache {
    /// Caches each token's attributes and its form as a Cedar principal. Both are immutable, so
    /// entries never become stale. Suspended tokens are not cached.
    pub(crate) tokens: BoundedCache<TokenId, (Arc<TokenDetails>, Arc<policy::Caller>)>,
    /// Verified credentials, keyed by the digest of the JWT or certificate chain.
    pub(crate) credentials: BoundedCache<[u8; 32], Arc<VerifiedCredential>>,
    pub(crate) verdicts: VerdictCache,
    bound_roles: BoundedCache<Principal, (Revision, Arc<DirectRoles>)>,
    issuers: BoundedCache<Name, (Revision, Arc<IssuerBody>)>,
    rules: BoundedCache<Scope, Arc<Rules>>,
    /// Whether any credential was suspended at the first check. A running cluster never suspends
    /// one, so most clusters need no further lookups.
    had_suspensions: OnceLock<bool>,
}

impl Default for AuthorizationCache {
    fn default() -> Self {
        Self {
            tokens: BoundedCache::new(50_000),
            credentials: BoundedCache::new(50_000),
            verdicts: VerdictCache::default(),
            bound_roles: BoundedCache::new(50_000),
            issuers: BoundedCache::new(128),
            rules: BoundedCache::new(4_096),
            had_suspensions: OnceLock::new(),
        }
    }
}

impl AuthorizationCache {
    /// Whether a restore has suspended a credential. The credential must exist in `records`, which
    /// shows that this node has received the restored state.
    pub(crate) fn is_suspended(
        &self,
        records: &dyn Records,
        id: &CredentialId,
    ) -> Result<bool, StateReadError> {
        if self.had_suspensions.get().is_none() {
            let first = view::suspended_credentials(records, None, 1)?;
            self.had_suspensions.get_or_init(|| !first.is_empty());
        }
        Ok(self.had_suspensions.get() != Some(&false) && view::is_suspended(records, id)?)
    }

    pub(crate) fn bound_roles(
        &self,
        records: &dyn Records,
        principal: &Principal,
        Account { revision, .. }: Account,
    ) -> Result<Arc<DirectRoles>, StateReadError> {
        if let Some((_, cached)) = self.bound_roles.get(principal).filter(|it| it.0 == revision) {
            return Ok(cached);
        }
        let bindings = view::bindings_of(records, &RoleHolder::Principal(principal.clone()))?;
        let bound_roles = bindings.into_iter().map(|it| (it.scope, it.role)).collect();
        Ok(self.bound_roles.put(principal.clone(), (revision, Arc::new(bound_roles))).1)
    }

    pub(crate) fn issuer(
        &self,
        records: &dyn Records,
        issuer: &Issuer,
    ) -> Result<Arc<IssuerBody>, StateReadError> {
        if let Some((_, cached)) =
            self.issuers.get(&issuer.name).filter(|it| it.0 == issuer.revision)
        {
            return Ok(cached);
        }
        let body = Arc::new(view::issuer_body(records, issuer)?);
        Ok(self.issuers.put(issuer.name.clone(), (issuer.revision, body)).1)
    }

    /// Returns the parsed policies and group role bindings of the cluster, a namespace or a key,
    /// from the cache if it has them at `revision`. Unchanged policies are not parsed again.
    pub(crate) fn rules(
        &self,
        records: &dyn Records,
        scope: &Scope,
        revision: Revision,
        key: Option<&Key>,
    ) -> Result<Arc<Rules>, StateReadError> {
        let before = match self.rules.get(scope) {
            Some(cached) if cached.revision() == revision => return Ok(cached),
            before => before,
        };
        let cached: Vec<_> = before.iter().flat_map(|rules| rules.stored_policies()).collect();
        let parsed = |(id, stored): (Name, model::Policy)| {
            let same = cached.iter().find(|it| *it.id() == id && it.text() == stored.text);
            same.copied()
                .cloned()
                .unwrap_or_else(|| Arc::new(Policy::parse(scope.clone(), id, &stored.text)))
        };
        let policies = view::policies(records, scope, None, usize::MAX)?.into_iter().map(parsed);
        let groups = view::group_bindings(records, scope)?.into_iter().filter_map(|it| {
            let RoleHolder::Group(issuer, name) = it.holder else { return None };
            Some((format!("{issuer}/{name}"), it.role))
        });
        let rules = match key.map(|key| key_policy(records, scope, key)).transpose()?.flatten() {
            Some(key_policy) => Rules::with_key_policy(revision, policies.collect(), key_policy),
            None => Rules::new(revision, policies.collect(), groups.collect()),
        };
        Ok(self.rules.put(scope.clone(), Arc::new(rules)))
    }
}

/// Loads a key's AWS policy. If this release cannot read it, its stored translation stays in force.
pub fn key_policy(
    records: &dyn Records,
    scope: &Scope,
    key: &Key,
) -> Result<Option<Arc<KeyPolicy>>, StateReadError> {
    let load = |text: String| KeyPolicy::load(scope, &text, (key.algorithm, key.purpose)).ok();
    Ok(view::policy_document(records, key.id)?.and_then(load).map(Arc::new))
}
