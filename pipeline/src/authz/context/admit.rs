//! Checks a request's main permission before the service reads anything.

use model::view;
use model_types::{Action, Namespace, Right, Scope};
use policy::{Context, Effect, Mentions, Statement};

use super::{Ruling, Sight, check_namespace};
use crate::{Error, Place};

impl Sight<'_> {
    /// Runs `read` if the caller has the request's permission. `aad` holds the AAD of each batch
    /// item.
    ///
    /// If the answer depends on the individual items, `read` runs provisionally. Unless it
    /// authorizes at least one item, its result is replaced by `Forbidden`.
    pub(crate) fn admit<T>(
        &mut self,
        aad: &[&[u8]],
        look: impl FnOnce(&Self) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let Some(right) = self.invocation.action.right() else { return look(self) };
        if self.invocation.about.place == Place::Widest && !self.may(right, &Scope::Cluster)? {
            self.site = self.site_of(&Scope::Namespace(self.invocation.namespace.clone()))?;
            self.ruling =
                Ruling { roles: self.site.roles_of(&self.caller), ..Ruling::default() }.into();
        }
        let is_certain = if self.invocation.action == Action::DecryptAny {
            self.may_decrypt_something()?
        } else {
            self.permits_an_item(right, aad)?
        };
        if is_certain {
            check_namespace(&self.site, right)?;
            return look(self);
        }
        let found = look(self);
        if self.ruling.borrow().last_permitted.is_some() { found } else { Err(Error::Forbidden) }
    }

    /// Returns `true` if at least one batch item is allowed, and `false` if that depends on a key
    /// version that is not known yet.
    fn permits_an_item(&self, right: Right, aad: &[&[u8]]) -> Result<bool, Error> {
        let version = self.site.key.as_ref().map_or(0, |key| key.primary.0);
        let mut mentions = Mentions::default();
        for aad in aad.iter().copied().chain(aad.is_empty().then_some(&[][..])) {
            let is_allowed;
            (is_allowed, mentions) =
                self.judge(&self.site, right, Context { aad, version, ..self.context() })?;
            if is_allowed {
                return Ok(true);
            }
            if !mentions.intersects(Mentions::AAD) {
                break;
            }
        }
        if mentions.intersects(Mentions::VERSION) && self.site.key.is_some() {
            Ok(false)
        } else {
            Err(Error::Forbidden)
        }
    }

    /// For a decrypt request without a key name: whether a role or policy could allow some key.
    /// Other callers get `Forbidden`, the same as for a namespace that does not exist.
    fn may_decrypt_something(&self) -> Result<bool, Error> {
        let (caller, namespace) = (&self.caller, &self.invocation.namespace);
        let could = |it: &Statement| {
            it.effect() == Effect::Permit && it.has(Right::Decrypt) && it.is_about(&caller.subject)
        };
        if self.site.roles_of(caller).iter().any(|role| role.has(Right::Decrypt))
            || self.site.policies().flat_map(|policy| policy.statements()).any(could)
        {
            return Ok(true);
        }
        // This read need not be in the read set, because it only selects which error is returned.
        if !view::has_key_policies(&self.view.covered(), namespace)? {
            return Err(Error::Forbidden);
        }
        Ok(*namespace == Namespace::DEFAULT
            || caller.details().is_some_and(|it| it.namespace == *namespace))
    }
}
