//! Warns about a `forbid` that blocks one action but not another with the same effect.

use cedar_policy_core::ast::{BinaryOp, Expr, ExprKind, PrincipalOrResourceConstraint, Var};
use model_types::{Right, RightGroup};

use super::expression::{elements, entity, evaluate, variable};
use crate::attributes::AttributeSet;
use crate::entities::parts;
use crate::groups::{effect_groups, is_in};
use crate::head::PrincipalMatcher;
use crate::policy::Policy;
use crate::statement::{Effect, Statement};
use crate::syntax::{PolicyDiagnostic, start};

/// More sets of actions with the same effect, which a policy should forbid together. They have no
/// group of effects, because a Cedar action group that defines a role already contains each set.
const ROLE_GROUPS: [(&str, &[Right]); 2] = [
    (RightGroup::ExportKeys.as_str(), &[Right::ExportKey, Right::BackUpKey]),
    (RightGroup::ReadAuditLog.as_str(), &[Right::ReadAudit, Right::ExportAudit]),
];

/// Actions that a caller can also trigger by setting a field with `update_key`, each with that
/// field's name and the group that covers both.
const SCHEDULED: [(Right, &str, &str); 3] = [
    (Right::ActivateKey, "activate_at", "any_activate"),
    (Right::DeactivateKey, "deactivate_at", "any_deactivate"),
    (Right::RotateKey, "rotation", "any_rotate"),
];

pub(super) fn check(policy: &Policy) -> Vec<PolicyDiagnostic> {
    let forbids = || policy.statements().iter().filter(|it| it.effect() == Effect::Forbid);
    let mut groups = effect_groups();
    groups.extend(ROLE_GROUPS.map(|(group, members)| (group, members.to_vec())));
    let mut warnings = Vec::new();
    for statement in forbids() {
        let mut warn =
            |message| warnings.push(PolicyDiagnostic::new(start(statement.cedar.loc()), message));
        // Find the actions that this `forbid` leaves allowed. Skip any that its conditions mention
        // by name, because the author presumably exempted those on purpose.
        let is_open = |right: Right| {
            statement.could_cover(right, policy.scope())
                && !statement.needs.actions.has(right)
                && !forbids().any(|other| covers(other, right) && is_as_broad(other, statement))
        };
        for (group, members) in &groups {
            // Both `create_token` and `create_binding` can grant roles, but there are other good
            // reasons to forbid only `create_token`. Warn about this pair only if the `forbid`
            // reads the granted roles or applies to `create_binding`.
            let is_relevant = Some(*group) != model_types::Effect::AssignRole.policy_group()
                || statement.mentions().contains(AttributeSet::ROLES)
                || covers(statement, Right::CreateBinding);
            let covered = list(members, |right| covers(statement, right));
            let open = list(members, is_open);
            if is_relevant && !covered.is_empty() && !open.is_empty() {
                warn(format!(
                    "this forbids {covered} but not {open}, which can have the same effect; to \
                     cover all, write `action in Action::\"{group}\"`"
                ));
            }
        }
        for (right, field, group) in SCHEDULED {
            let names_group = |other: &Statement| {
                other.effect_groups.contains(&group) && is_as_broad(other, statement)
            };
            if covers(statement, right) && is_open(Right::UpdateKey) && !forbids().any(names_group)
            {
                warn(format!(
                    "this forbids `{right}` but not `update_key`, which can schedule the same \
                     change with `{field}`; to cover both, write `action in Action::\"{group}\"`"
                ));
            }
        }
    }
    warnings
}

fn list(rights: &[Right], keep: impl Fn(Right) -> bool) -> String {
    let names = rights.iter().filter(|right| keep(**right)).map(|right| format!("`{right}`"));
    names.collect::<Vec<_>>().join(", ")
}

/// Whether a Cedar statement can apply to the action `right`: its action constraint matches, and
/// its conditions do not rule the action out.
fn covers(statement: &Statement, right: Right) -> bool {
    let is_excluded =
        |conditions| evaluate(conditions, &|it| test_action(it, right)) == Some(false);
    statement.matches_action(right)
        && !statement.cedar.non_scope_constraints().is_some_and(is_excluded)
}

fn test_action(expression: &Expr, right: Right) -> Option<bool> {
    let ExprKind::BinaryApp { op, arg1, arg2 } = expression.expr_kind() else { return None };
    let literals = match (op, variable(arg1), variable(arg2)) {
        (BinaryOp::Eq | BinaryOp::In, Some(Var::Action), _) => arg2,
        (BinaryOp::Eq | BinaryOp::Contains, _, Some(Var::Action)) => arg1,
        _ => return None,
    };
    elements(literals).iter().try_fold(false, |matched, literal| {
        let (_, name) = parts(entity(literal)?);
        Some(matched || name == right.as_str() || (*op == BinaryOp::In && is_in(right, name)))
    })
}

/// Whether the Cedar statement `other` applies to every request that `statement` applies to,
/// ignoring their actions. Returns `false` if a simple comparison cannot tell.
fn is_as_broad(other: &Statement, statement: &Statement) -> bool {
    let resources = other.cedar.resource_constraint();
    [&PrincipalMatcher::Any, statement.principals()].contains(&other.principals())
        && (*resources.as_inner() == PrincipalOrResourceConstraint::Any
            || resources == statement.cedar.resource_constraint())
        && other.cedar.non_scope_constraints().is_none_or(|conditions| {
            statement.cedar.non_scope_constraints().is_some_and(|own| own.eq_shape(conditions))
        })
}
