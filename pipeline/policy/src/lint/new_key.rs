//! Finds conditions that cannot limit the name or the labels of a new key as their author meant.

use cedar_policy_core::ast::{Expr, ExprKind, Var};
use model_types::{Right, ScopeLevel};

use super::expression::{Term, attribute, compared, string, terms, variable};
use crate::statement::Statement;
use crate::syntax::PolicyDiagnostic;

pub(super) fn check(statement: &Statement) -> Vec<PolicyDiagnostic> {
    let terms = terms(statement);
    let labels = terms.iter().filter(|term| compares_label_without_value(term.expression));
    let labels = labels.map(|term| {
        let message = "context.key.labels never contains this: a label has the form \"name=value\"";
        PolicyDiagnostic::new(term.offset, message)
    });
    labels.chain(check_resource_name(statement, &terms)).collect()
}

/// Warns if a statement reads `resource.name` for an action whose resource is the new key's namespace.
fn check_resource_name(statement: &Statement, terms: &[Term<'_>]) -> Option<PolicyDiagnostic> {
    let right = [Right::CreateKey, Right::RestoreKey]
        .into_iter()
        .find(|right| statement.matches_action(*right))?;
    // An author who names the resource's type knows what it is.
    let names_type = |term: &Term<'_>| matches!(term.expression.expr_kind(), ExprKind::Is { expr, .. } if variable(expr) == Some(Var::Resource));
    let levels = [ScopeLevel::Namespace, ScopeLevel::Key];
    if !levels.into_iter().all(|level| statement.resources.can_match(level))
        || terms.iter().any(names_type)
    {
        return None;
    }
    let name =
        terms.iter().find(|term| attribute(term.expression) == Some((Var::Resource, "name")))?;
    let message = format!(
        "for `{right}`, resource.name is the namespace's name, so it never matches the new key: use \
         context.key.name in a statement of its own, or add `resource is Key` or `resource is Namespace`"
    );
    Some(PolicyDiagnostic::new(name.offset, message))
}

fn compares_label_without_value(expression: &Expr) -> bool {
    compared(expression).into_iter().any(|(subject, literal)| {
        matches!(subject.expr_kind(), ExprKind::GetAttr { expr, attr }
            if attr == "labels" && attribute(expr) == Some((Var::Context, "key")))
            && string(literal).is_some_and(|text| !text.contains('='))
    })
}
