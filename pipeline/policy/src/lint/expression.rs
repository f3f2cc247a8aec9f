//! Helpers with which the policy linter inspects Cedar expression trees.

use cedar_policy_core::ast::{BinaryOp, EntityUID, Expr, ExprKind, Literal, UnaryOp, Var};
use cedar_policy_core::parser::Loc;

use crate::statement::Statement;
use crate::syntax::{operands, start};

/// A subexpression of a statement's conditions.
pub(super) struct Term<'a> {
    pub(super) expression: &'a Expr,
    pub(super) offset: usize,
}

/// Returns all subexpressions of a statement's conditions, each before its operands.
pub(super) fn terms(statement: &Statement) -> Vec<Term<'_>> {
    let term = |expression| {
        let offset = Expr::source_loc(expression).map_or(start(statement.cedar.loc()), Loc::start);
        Term { expression, offset }
    };
    let root = statement.cedar.non_scope_constraints();
    let mut all = Vec::from_iter(root.map(term));
    let mut next = 0;
    while let Some(&Term { expression, .. }) = all.get(next) {
        all.extend(operands(expression).into_iter().map(term));
        next += 1;
    }
    all
}

/// Evaluates a Cedar condition to true, false or unknown (`None`). This function handles `!`, `&&`
/// and `||`, and calls `known` for every other subexpression.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "only a few kinds of Cedar expressions matter here"
)]
pub(super) fn evaluate(expression: &Expr, known: &dyn Fn(&Expr) -> Option<bool>) -> Option<bool> {
    let (left, right, decisive) = match expression.expr_kind() {
        ExprKind::UnaryApp { op: UnaryOp::Not, arg } => return evaluate(arg, known).map(|it| !it),
        ExprKind::And { left, right } => (left, right, false),
        ExprKind::Or { left, right } => (left, right, true),
        _ => return known(expression),
    };
    let values = [evaluate(left, known), evaluate(right, known)];
    if values.contains(&Some(decisive)) { Some(decisive) } else { values[0].and(values[1]) }
}

/// Returns the operand pairs that a Cedar `==`, `contains`, `containsAll` or `containsAny`
/// compares, each in both orders.
pub(super) fn compared(expression: &Expr) -> Vec<(&Expr, &Expr)> {
    use BinaryOp::{Contains, ContainsAll, ContainsAny, Eq};
    let ExprKind::BinaryApp { op: Eq | Contains | ContainsAll | ContainsAny, arg1, arg2 } =
        expression.expr_kind()
    else {
        return Vec::new();
    };
    let orders = [(&**arg1, &**arg2), (&**arg2, &**arg1)].into_iter();
    orders.flat_map(|(item, other)| elements(other).iter().map(move |it| (item, it))).collect()
}

/// The elements of a set literal, or the expression itself.
pub(super) fn elements(expression: &Expr) -> &[Expr] {
    if let ExprKind::Set(items) = expression.expr_kind() {
        items
    } else {
        std::slice::from_ref(expression)
    }
}

pub(super) fn variable(expression: &Expr) -> Option<Var> {
    if let ExprKind::Var(variable) = expression.expr_kind() { Some(*variable) } else { None }
}

/// If the Cedar expression is an attribute access such as `context.mfa`, returns the variable and
/// the attribute name.
pub(super) fn attribute(expression: &Expr) -> Option<(Var, &str)> {
    let ExprKind::GetAttr { expr, attr } = expression.expr_kind() else { return None };
    Some((variable(expr)?, attr))
}

pub(super) fn string(expression: &Expr) -> Option<&str> {
    if let ExprKind::Lit(Literal::String(text)) = expression.expr_kind() {
        Some(text)
    } else {
        None
    }
}

pub(super) fn entity(expression: &Expr) -> Option<&EntityUID> {
    if let ExprKind::Lit(Literal::EntityUID(uid)) = expression.expr_kind() {
        Some(uid)
    } else {
        None
    }
}

/// If the expression calls the Cedar extension function or method `function`, returns its first
/// argument.
pub(super) fn argument_of<'a>(function: &str, expression: &'a Expr) -> Option<&'a Expr> {
    let ExprKind::ExtensionFunctionApp { fn_name, args } = expression.expr_kind() else {
        return None;
    };
    args.first().filter(|_| fn_name.to_string() == function)
}
