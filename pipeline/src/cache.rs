//! Caches parsed policies, roles and verified credentials, each with the revision it was derived
//! from.

mod generational;

use std::sync::Arc;

use model::{Account, Broken, Holder, Issuer, IssuerBody, Principal, Records, TokenDetails, view};
use model_types::{Name, Revision, Scope, TokenId};
use policy::{Policy, Rules, Verdicts};

use crate::authn::caller::{Holdings, Verified};
use crate::cache::generational::Memo;

#[derive(Debug)]
pub(crate) struct Derived {
    /// A token's details and Cedar principal never change, so these entries need no revision.
    pub(crate) tokens: Memo<TokenId, (Arc<TokenDetails>, Arc<policy::Caller>)>,
    /// Verified credentials, keyed by the digest of the JWT or certificate chain.
    pub(crate) credentials: Memo<[u8; 32], Arc<Verified>>,
    pub(crate) verdicts: Verdicts,
    holdings: Memo<Principal, (Revision, Arc<Holdings>)>,
    issuers: Memo<Name, (Revision, Arc<IssuerBody>)>,
    rules: Memo<Scope, Arc<Rules>>,
}

impl Default for Derived {
    fn default() -> Self {
        Self {
            tokens: Memo::new(50_000),
            credentials: Memo::new(50_000),
            verdicts: Verdicts::default(),
            holdings: Memo::new(50_000),
            issuers: Memo::new(128),
            rules: Memo::new(4_096),
        }
    }
}

impl Derived {
    pub(crate) fn holdings(
        &self,
        records: &impl Records,
        principal: &Principal,
        Account { revision, .. }: Account,
    ) -> Result<Arc<Holdings>, Broken> {
        if let Some((_, known)) = self.holdings.get(principal).filter(|it| it.0 == revision) {
            return Ok(known);
        }
        let bindings = view::bindings_of(records, &Holder::Principal(principal.clone()))?;
        let holdings = bindings.into_iter().map(|it| (it.scope, it.role)).collect();
        Ok(self.holdings.put(principal.clone(), (revision, Arc::new(holdings))).1)
    }

    pub(crate) fn issuer(
        &self,
        records: &impl Records,
        issuer: &Issuer,
    ) -> Result<Arc<IssuerBody>, Broken> {
        if let Some((_, known)) =
            self.issuers.get(&issuer.name).filter(|it| it.0 == issuer.revision)
        {
            return Ok(known);
        }
        let body = Arc::new(view::issuer_body(records, issuer)?);
        Ok(self.issuers.put(issuer.name.clone(), (issuer.revision, body)).1)
    }

    /// The policies and group bindings of a scope at `revision`. Unchanged policies are not parsed
    /// again.
    pub(crate) fn rules(
        &self,
        records: &impl Records,
        scope: &Scope,
        revision: Revision,
    ) -> Result<Arc<Rules>, Broken> {
        let before = match self.rules.get(scope) {
            Some(known) if known.revision() == revision => return Ok(known),
            before => before,
        };
        let known = before.as_ref().map_or(&[][..], |it| it.policies());
        let parsed = |(id, stored): (Name, model::Policy)| {
            let same = known.iter().find(|it| *it.id() == id && it.text() == stored.text);
            same.cloned()
                .unwrap_or_else(|| Arc::new(Policy::parse(scope.clone(), id, &stored.text)))
        };
        let policies = view::policies(records, scope, None, usize::MAX)?.into_iter().map(parsed);
        let groups = view::group_bindings(records, scope)?.into_iter().filter_map(|it| {
            let Holder::Group(issuer, name) = it.holder else { return None };
            Some((format!("{issuer}/{name}"), it.role))
        });
        let rules = Rules::new(revision, policies.collect(), groups.collect());
        Ok(self.rules.put(scope.clone(), Arc::new(rules)))
    }
}
