//! Warnings about valid Cedar policies that probably do not do what their author meant.
//!
//! They are not errors, because earlier releases accept these policies, and a policy may name an
//! issuer or key that is created later. This crate cannot read the cluster state, so it returns the
//! names that a policy uses, and the calling code checks that they exist.

mod coverage;
mod expression;
mod new_key;
mod references;
mod time_of_day;
mod values;

use cedar_policy_core::validator::ValidationMode;
use cedar_policy_core::validator::typecheck::{PolicyCheck, Typechecker};

pub use self::references::{Reference, Referent};
use crate::check::VALIDATOR;
use crate::policy::Policy;
use crate::statement::Statement;
use crate::syntax::{PolicyDiagnostic, on_own_stack, start};

/// The result of [`lint`].
#[derive(Debug, Default)]
pub struct LintReport {
    /// Problems that can be found in the policy text without reading the cluster state.
    pub warnings: Vec<PolicyDiagnostic>,
    /// The names that must exist in the cluster for the policy to work.
    pub references: Vec<Reference>,
}

/// Finds likely mistakes in a valid policy. This is as slow as [`check`](crate::check()), so do not
/// call it on an async worker thread.
pub fn lint(policy: &Policy) -> LintReport {
    on_own_stack(|| {
        let mut report = LintReport::default();
        for statement in policy.statements() {
            let mut warnings = Vec::from_iter(time_of_day::check(statement));
            for term in expression::terms(statement) {
                warnings.extend(values::check(policy.scope(), &term));
                report.references.extend(references::in_condition(&term));
            }
            warnings.extend(new_key::check(statement));
            if warnings.is_empty() && is_always_false(statement) {
                let message = "this statement never applies: its conditions are always false";
                warnings.push(PolicyDiagnostic::new(start(statement.cedar.loc()), message));
            }
            report.references.extend(references::in_head(statement));
            report.warnings.extend(warnings);
        }
        report.warnings.extend(coverage::check(policy));
        report
    })
}

fn is_always_false(statement: &Statement) -> bool {
    statement.is_conditional()
        && Typechecker::new(VALIDATOR.schema(), ValidationMode::Strict)
            .typecheck_by_request_env(statement.cedar.template())
            .into_iter()
            .all(|(_, check)| matches!(check, PolicyCheck::Irrelevant(..)))
}
