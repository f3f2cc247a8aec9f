//! Checks a request's main permission before the service reads anything.

use model::view;
use model_types::{Action, Namespace, Right, Scope};
use policy::{AttributeSet, Context, Effect, Statement};

use super::{AuthorizationContext, CheckResults, check_namespace};
use crate::{Error, RequestTarget};

impl AuthorizationContext<'_> {
    /// Runs `read` if the caller has the request's permission. `aad` holds the AAD of each batch
    /// item.
    ///
    /// If the answer depends on the individual items, `read` runs provisionally. Unless it
    /// authorizes at least one item, its result is replaced by `Forbidden`.
    pub(crate) fn authorize_request<T>(
        &mut self,
        aad: &[&[u8]],
        read: impl FnOnce(&Self) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let Some(right) = self.request.action.right() else { return read(self) };
        if self.request.attributes.place == RequestTarget::Widest
            && !self.is_allowed(right, &Scope::Cluster)?
        {
            self.resource =
                self.load_resource(&Scope::Namespace(self.request.namespace.clone()))?;
            self.checks = CheckResults {
                roles: self.resource.roles_of(&self.caller),
                ..CheckResults::default()
            }
            .into();
        }
        let is_certain = if self.request.action == Action::DecryptAny {
            self.may_decrypt_with_any_key()?
        } else {
            self.permits_any_item(right, aad)?
        };
        if is_certain {
            check_namespace(&self.resource, right)?;
            return read(self);
        }
        let result = read(self);
        if self.checks.borrow().last_permitted.is_some() { result } else { Err(Error::Forbidden) }
    }

    /// Returns `true` if at least one batch item is allowed, and `false` if that depends on a key
    /// version that is not known yet.
    fn permits_any_item(&self, right: Right, aad: &[&[u8]]) -> Result<bool, Error> {
        let version = self.resource.key.as_ref().map_or(0, |key| key.primary.0);
        let mut mentions = AttributeSet::default();
        for aad in aad.iter().copied().chain(aad.is_empty().then_some(&[][..])) {
            let is_allowed;
            (is_allowed, mentions) = self.evaluate(
                &self.resource,
                right,
                Context { aad, version, ..self.policy_context() },
            )?;
            if is_allowed {
                return Ok(true);
            }
            if !mentions.intersects(AttributeSet::AAD) {
                break;
            }
        }
        if mentions.intersects(AttributeSet::VERSION) && self.resource.key.is_some() {
            Ok(false)
        } else {
            Err(Error::Forbidden)
        }
    }

    /// For a decrypt request without a key name: whether a role or policy could allow some key.
    /// Other callers get `Forbidden`, the same as for a namespace that does not exist.
    fn may_decrypt_with_any_key(&self) -> Result<bool, Error> {
        let (caller, namespace) = (&self.caller, &self.request.namespace);
        let may_permit = |it: &Statement| {
            it.effect() == Effect::Permit
                && it.matches_action(Right::Decrypt)
                && it.matches_principal(&caller.subject)
        };
        if self.resource.roles_of(caller).iter().any(|role| role.has(Right::Decrypt))
            || self.resource.policies().flat_map(|policy| policy.statements()).any(may_permit)
        {
            return Ok(true);
        }
        // This read need not be in the read set, because it only selects which error is returned.
        if !view::has_key_policies(&self.view.untracked(), namespace)? {
            return Err(Error::Forbidden);
        }
        Ok(*namespace == Namespace::DEFAULT
            || caller.details().is_some_and(|it| it.namespace == *namespace))
    }
}
