//! Applies the policies that read `context.key`: the name and labels of a new key.

use model::Key;
use model_types::{NewKeyContext, Right, Scope};
use policy::{AttributeSet, Context, Effect, Policy, Statement};

use super::AuthorizationContext;
use crate::{Caller, Error, ProtectedResource};

impl AuthorizationContext<'_> {
    /// Checks a further name for an existing key, such as an alias. If a policy limits the names of
    /// the caller's new keys, the caller must be allowed to create this key under that name.
    pub fn check_further_name(&self, key: &Key, name: &str) -> Result<(), Error> {
        let resource = self.load_resource(&Scope::Namespace(key.namespace.clone()))?;
        let named = NewKeyContext::new(name, &key.labels);
        let new_key = Some((key.algorithm, key.purpose, key.traits.export));
        let context = Context { new_key, key: Some(&named), ..self.policy_context() };
        for caller in self.caller.with_ancestors() {
            let verdict = self.verdict(&resource, caller, Right::CreateKey, context);
            let limits_names = |policy: &Policy, effect| {
                policy.statements().iter().any(|statement| {
                    statement.effect() == effect
                        && statement.mentions().contains(AttributeSet::KEY)
                        && statement.matches_action(Right::CreateKey)
                        && statement.matches_principal(&caller.subject)
                })
            };
            // A caller who may create no key at all can still name keys.
            let is_limited =
                verdict.forbids().any(|forbid| limits_names(&forbid.policy, Effect::Forbid))
                    || resource.policies().any(|policy| limits_names(policy, Effect::Permit));
            if !verdict.is_allowed && is_limited {
                self.checks.borrow_mut().add(&verdict)?;
                return Err(Error::ForbiddenBySetting(
                    "a policy on `create_key` limits the names that you may give to keys, and does \
                     not allow this name for this key"
                        .into(),
                ));
            }
        }
        Ok(())
    }
}

/// Whether a denial may be due only to the new key being unknown so far, because a role or a policy
/// could permit some keys. `mentions` is what the denial depended on.
pub(super) fn may_permit_some_key(
    resource: &ProtectedResource,
    caller: &Caller,
    right: Right,
    context: Context<'_>,
    mentions: AttributeSet,
) -> bool {
    let may_permit = |statement: &Statement| {
        statement.effect() == Effect::Permit
            && statement.matches_action(right)
            && statement.matches_principal(&caller.subject)
    };
    matches!(right, Right::CreateKey | Right::RestoreKey)
        && context.key.is_none()
        && mentions.contains(AttributeSet::KEY)
        && (resource.roles_of(caller).iter().any(|role| role.has(right))
            || resource.policies().flat_map(|policy| policy.statements()).any(may_permit))
}
