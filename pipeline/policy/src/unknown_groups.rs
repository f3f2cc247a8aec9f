//! Evaluates a condition against a caller whose membership in some groups is unknown.
//!
//! Each such membership is assumed to be whatever denies: a `forbid` applies if it could, and a
//! `permit` only if it must. The statement's other conditions count as usual.

use std::collections::BTreeMap;

use cedar_policy_core::ast::{BinaryOp, Expr, ExprKind, Literal, UnaryOp};

use crate::caller::Caller;
use crate::entities::{EntityKind, parts};
use crate::statement::{Effect, Statement};
use crate::syntax::operands;

impl Statement {
    /// Returns the caller with the memberships that are worst for them under this statement, or
    /// `None` if the statement uses one group both for and against them.
    pub(crate) fn worst_case(&self, caller: &Caller) -> Option<Caller> {
        // Each expression is paired with the result that would deny the request, if that is known.
        let denying = Some(self.effect() == Effect::Forbid);
        let mut open = Vec::from_iter(self.cedar.non_scope_constraints().map(|all| (all, denying)));
        let mut memberships = BTreeMap::new();
        while let Some((expression, denying)) = open.pop() {
            if let ExprKind::Lit(Literal::EntityUID(uid)) = expression.expr_kind()
                && let (Some(EntityKind::Group), id) = parts(uid)
                && caller.is_unknown(id)
                && *memberships.entry(id).or_insert(denying?) != denying?
            {
                return None;
            }
            open.extend(denying_operands(expression, denying));
        }
        let assumed = memberships.into_iter().filter(|(_, is_member)| *is_member);
        Some(caller.assuming(assumed.map(|(id, _)| id.to_owned()).collect()))
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "other operators are not monotonic")]
fn denying_operands(expression: &Expr, denying: Option<bool>) -> Vec<(&Expr, Option<bool>)> {
    let inherited = match expression.expr_kind() {
        ExprKind::If { test_expr, then_expr, else_expr } => {
            return vec![(test_expr, None), (then_expr, denying), (else_expr, denying)];
        }
        ExprKind::And { .. }
        | ExprKind::Or { .. }
        | ExprKind::Set(_)
        | ExprKind::BinaryApp { op: BinaryOp::In, .. } => denying,
        ExprKind::UnaryApp { op: UnaryOp::Not, .. } => denying.map(|value| !value),
        _ => None,
    };
    operands(expression).into_iter().map(|operand| (operand, inherited)).collect()
}

#[cfg(test)]
mod tests {
    use model_types::{AuthMethod, Name, Right, Roles, Scope};

    use crate::{
        AccessQuery, Caller, Context, Ownership, Policy, PrincipalKind, Resource, UnknownGroups,
    };

    #[test]
    fn unknown_membership_only_denies() {
        let known = vec!["corp/known".to_owned()];
        let unknown = UnknownGroups {
            prefix: "corp/".into(),
            by_subject: vec!["corp/known".into(), "corp/others".into()],
            has_namespace_groups: false,
        };
        let caller = Caller::new(
            PrincipalKind::User,
            "corp/ann".into(),
            String::new(),
            known,
            AuthMethod::Jwt,
            false,
        );
        let caller = caller.with_unknown_groups(Some(unknown));
        let query = AccessQuery {
            caller: &caller,
            direct_roles: [Roles::default(); 2],
            is_recovery: false,
            ownership: Ownership::Irrelevant,
            right: Right::ShowCluster,
            resource: Resource::Cluster,
            rules: [None; 3],
            context: Context::default(),
        };
        // The results are whether the condition holds in a `forbid`, and in a `permit`.
        for (condition, expected) in [
            ("when { A }", [true, false]),
            ("unless { A }", [true, false]),
            ("when { A && !B }", [true, false]),
            ("when { A || !A }", [true, false]),
            ("when { A == false }", [true, false]),
            ("when { if A then false else true }", [true, false]),
            ("when { principal in [Group::\"corp/a\"] }", [true, false]),
            ("when { A && context.mfa }", [false, false]),
            ("when { A || !context.mfa }", [true, true]),
            ("unless { A || principal in Group::\"corp/known\" }", [false, false]),
            ("when { principal in Group::\"corp/known\" }", [true, true]),
            ("when { principal in Group::\"corp/others\" }", [false, false]),
            ("unless { principal in Group::\"other/a\" }", [true, true]),
        ] {
            let condition = condition
                .replace('A', "(principal in Group::\"corp/a\")")
                .replace('B', "(principal in Group::\"corp/b\")");
            let holds = ["forbid", "permit"].map(|effect| {
                let text = format!("{effect}(principal, action, resource) {condition};");
                let policy = Policy::parse(Scope::Cluster, Name::new("p").unwrap(), &text);
                policy.statements()[0].conditions_hold(&query).unwrap()
            });
            assert_eq!(holds, expected, "{condition}");
        }
    }
}
