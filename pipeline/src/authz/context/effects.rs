//! Checks the effects that a request has besides those of its permission.

use model::ChangeEffects;
use model_types::{Effect, Right, Scope};
use policy::Context;

use super::AuthorizationContext;
use crate::{Error, ProtectedResource};

impl AuthorizationContext<'_> {
    /// Fails if a policy forbids this use of `right` on `scope` to have `effect`. A caller who has
    /// `right` only through a grant needs the effect's permission too, so that its grantor is checked.
    pub fn check_effect(
        &self,
        (right, effect): (Right, Effect),
        scope: &Scope,
        context: Context<'_>,
    ) -> Result<(), Error> {
        let resource = self.load_resource(scope)?;
        let mut callers = self.caller.with_ancestors();
        let is_own = callers.all(|it| self.verdict(&resource, it, right, context).is_allowed);
        match effect.direct_right() {
            Some(direct) if !is_own => self.require_on(&resource, direct, context),
            Some(_) | None => self.check_effect_on(&resource, (right, effect), context),
        }
    }

    /// Checks an access to the request's key that needs no role, such as issuing under a certificate
    /// profile. Fails if a policy forbids `right`, if only policies may grant it, or if the
    /// namespace is frozen.
    pub(crate) fn require_unforbidden(&self, right: Right) -> Result<(), Error> {
        let resource = &self.resource;
        let version = resource.key.as_ref().map_or(0, |key| key.primary.0);
        for caller in self.caller.with_ancestors() {
            let context = Context { version, ..self.policy_context() };
            let verdict = self.verdict(resource, caller, right, context);
            self.checks.borrow_mut().add(&verdict)?;
            if resource.prohibits(right, &verdict) {
                let message = format!("a policy does not allow `{right}`");
                return Err(Error::ForbiddenBySetting(message));
            }
        }
        super::check_namespace(resource, right)
    }

    pub(crate) fn check_change_effects(&self, effects: &ChangeEffects) -> Result<(), Error> {
        let Some(right) = self.request.action.guarded_right() else { return Ok(()) };
        for (scope, effect) in &effects.effects {
            let resource = match (scope, &effects.new_key) {
                (Scope::Key(namespace, name), Some(key)) if *name == key.name => {
                    self.load_resource(&Scope::Namespace(namespace.clone()))?.for_new_key(key)
                }
                _ => self.load_resource(scope)?,
            };
            self.check_effect_on(&resource, (right, *effect), self.policy_context())?;
        }
        Ok(())
    }

    fn check_effect_on(
        &self,
        resource: &ProtectedResource,
        (right, effect): (Right, Effect),
        context: Context<'_>,
    ) -> Result<(), Error> {
        for caller in self.caller.with_ancestors() {
            let query = resource.policy_query(caller, right, context);
            if let Err(denial) = policy::check_effect(&query, effect) {
                let Some(policy) = denial.policy else { return Err(Error::Forbidden) };
                self.checks.borrow_mut().add_source(policy.audit_name());
                return Err(Error::ForbiddenBySetting(format!(
                    "this request would have the effect `{effect}`, which a policy forbids"
                )));
            }
        }
        Ok(())
    }
}
