//! Checks an effect that a request has besides those of its permission.

use std::sync::Arc;

use model_types::{Effect, Right, ScopeLevel};

use crate::context::Context;
use crate::key_policy::KeyPolicyRuling;
use crate::policy::Policy;
use crate::query::{AccessQuery, Ownership};
use crate::slice::{decide, heads_match};
use crate::statement;

/// Why a request must not have an effect.
#[derive(Debug)]
pub struct EffectDenial {
    /// The policy that denies the effect. `None` if the caller only lacks a permission for it.
    pub policy: Option<Arc<Policy>>,
}

/// Checks that the request of `query`, which has its own permission, may also have `effect`.
pub fn check_effect(query: &AccessQuery<'_>, effect: Effect) -> Result<(), EffectDenial> {
    if query.right.has_effect(effect) {
        return Ok(());
    }
    if let Some(right) = effect.direct_right() {
        let direct = AccessQuery { right, ..*query };
        check_forbids(&direct, effect)?;
        if let Some(former) = direct.under_former_name() {
            check_forbids(&former, effect)?;
        }
        if query.ownership == Ownership::Other
            && Ownership::is_needed_for(right)
            && !decide(&direct).is_allowed
        {
            return Err(EffectDenial { policy: None });
        }
    }
    check_key_policy(query, effect)
}

/// Only a `forbid` that names the effect's group applies. A `forbid` of a single action, such as
/// `rotate_key`, denies only that action.
fn check_forbids(direct: &AccessQuery<'_>, effect: Effect) -> Result<(), EffectDenial> {
    let Some(group) = effect.policy_group() else { return Ok(()) };
    for policy in direct.scopes().flat_map(|(_, rules)| rules.policies()) {
        let is_forbidden = policy.statements().iter().any(|statement| {
            statement.effect() == statement::Effect::Forbid
                && statement.effect_groups.contains(&group)
                && heads_match(statement, direct)
                && statement.conditions_hold(direct) != Some(false)
        });
        if is_forbidden {
            return Err(EffectDenial { policy: Some(Arc::clone(policy)) });
        }
    }
    Ok(())
}

fn check_key_policy(query: &AccessQuery<'_>, effect: Effect) -> Result<(), EffectDenial> {
    let key_policy = query.rules_at(ScopeLevel::Key).and_then(|rules| rules.key_policy());
    let Some((key_policy, action)) = key_policy.zip(effect.aws_action()) else { return Ok(()) };
    // In AWS, the expiry of imported material is part of the import.
    if query.right == Right::ImportKey
        && matches!(effect, Effect::Destroy | Effect::CancelDestruction)
    {
        return Ok(());
    }
    let context = Context { aws_action: Some(action), ..query.context };
    let as_aws = AccessQuery { right: action.right(), context, ..*query };
    match key_policy.decide(&as_aws).ruling {
        KeyPolicyRuling::Denied => {
            Err(EffectDenial { policy: Some(Arc::clone(&key_policy.forbid.policy)) })
        }
        KeyPolicyRuling::NotAllowed if !decide(&as_aws).is_allowed => {
            Err(EffectDenial { policy: None })
        }
        KeyPolicyRuling::NotAllowed | KeyPolicyRuling::Allowed | KeyPolicyRuling::Deferred => {
            Ok(())
        }
    }
}
