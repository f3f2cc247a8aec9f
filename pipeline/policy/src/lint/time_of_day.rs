//! Finds time windows that are empty, such as "after 22h and before 6h".

use std::time::Duration;

use cedar_policy_core::ast::{BinaryOp, Expr, ExprKind, Var};

use super::expression::{argument_of, attribute, evaluate, string, terms};
use crate::statement::Statement;
use crate::syntax::PolicyDiagnostic;

const DAY: Duration = Duration::from_hours(24);

pub(super) fn check(statement: &Statement) -> Option<PolicyDiagnostic> {
    let terms = terms(statement);
    // To find out whether any time of day satisfies a condition, test midnight, each time that the
    // condition mentions, and one second after each. Any non-empty time window starts at one of
    // these.
    let bounds = terms.iter().filter_map(|term| duration(term.expression));
    let times = bounds.flat_map(|bound| [bound, bound.saturating_add(Duration::from_secs(1))]);
    let times: Vec<_> = times.chain([Duration::ZERO]).filter(|time| *time < DAY).collect();
    // Warn only about `&&` expressions that are never true, not about single comparisons. Cedar
    // rewrites `a >= b` as `!(a < b)`, so a harmless condition that is always true can contain a
    // comparison that is always false.
    let mut windows =
        terms.iter().filter(|term| matches!(term.expression.expr_kind(), ExprKind::And { .. }));
    let empty = windows.find(|term| {
        times.iter().all(|now| evaluate(term.expression, &|it| compare(it, *now)) == Some(false))
    })?;
    let message =
        "no time of day satisfies this; join the bounds of a window across midnight with `||`";
    Some(PolicyDiagnostic::new(empty.offset, message))
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "only a few kinds of Cedar expressions matter here"
)]
fn compare(expression: &Expr, now: Duration) -> Option<bool> {
    let value = |operand| match argument_of("toTime", operand).and_then(attribute) {
        Some((Var::Context, "now")) => Some(now),
        _ => duration(operand),
    };
    match expression.expr_kind() {
        ExprKind::BinaryApp { op: BinaryOp::Less, arg1, arg2 } => Some(value(arg1)? < value(arg2)?),
        ExprKind::BinaryApp { op: BinaryOp::LessEq, arg1, arg2 } => {
            Some(value(arg1)? <= value(arg2)?)
        }
        _ => None,
    }
}

fn duration(expression: &Expr) -> Option<Duration> {
    humantime::parse_duration(string(argument_of("duration", expression)?)?).ok()
}
