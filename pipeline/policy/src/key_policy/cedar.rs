//! Translates a key policy to the Cedar policies that are stored with it.
//!
//! Authorization evaluates the document itself. The translation is what the
//! checks for privilege escalation read. An `Allow` for a principal becomes a
//! `permit`, and a `Deny` a `forbid`. Without an `Allow` for the account's root, the key becomes
//! `policy_only`. If that `Allow` covers only some actions or has conditions, a `forbid` denies the
//! rest.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use model_types::limits::{KEY_POLICIES_MAX, POLICY_TEXT_MAX};
use model_types::{AwsAction, Right};

use super::InvalidKeyPolicy;
use super::actions::ActionSet;
use super::conditions::Expression;
use super::document::{Document, DocumentStatement, Subject, has_context};

/// A Cedar policy that never matches.
const PLACEHOLDER: &str =
    "forbid(principal, action == Action::\"show_key\", resource) when { false };\n";

/// The Cedar policies of a document.
#[derive(Debug, Default)]
pub struct Translation {
    pub policies: Vec<String>,
    pub is_policy_only: bool,
}

impl Document {
    /// Translates the document. This stops as soon as the output exceeds its limit.
    pub fn translate(&self) -> Result<Translation, InvalidKeyPolicy> {
        let mut output = Translation { policies: Vec::new(), is_policy_only: !self.allows_root() };
        for statement in &self.statements {
            let effect = if statement.allows { "permit" } else { "forbid" };
            let groups = group_rights(|right| Ok(condition(statement, right)), !statement.allows)?;
            let subjects = statement.subjects.iter();
            for subject in subjects.filter(|it| !statement.allows || **it != Subject::Root) {
                output.push_groups(effect, subject, &groups)?;
            }
        }
        if !output.is_policy_only {
            let limits = group_rights(|right| Ok(self.allowed(right)?.negated()), true)?;
            output.push_groups("forbid", &Subject::Anyone, &limits)?;
            // A node loads the document only if the key has a Cedar policy. Cedar cannot express an
            // `Allow` for only some of the reads that need `show_key`, so store a placeholder.
            if output.policies.is_empty() && !self.allows_every_action() {
                output.push(PLACEHOLDER)?;
            }
        }
        Ok(output)
    }

    /// The condition under which some `Allow` covers a request that needs `right`.
    fn allowed(&self, right: Right) -> Result<Expression, InvalidKeyPolicy> {
        let mut alternatives = BTreeSet::new();
        for statement in self.statements.iter().filter(|statement| statement.allows) {
            let subjects = statement.subjects.iter().map(|subject| {
                comparison(subject).map_or(Expression::Known(true), Expression::Cedar)
            });
            let condition = condition(statement, right);
            if condition != Expression::Known(false) {
                alternatives.insert(Expression::all([Expression::any(subjects), condition]));
            }
        }
        Expression::any(alternatives).check_size()
    }

    fn allows_every_action(&self) -> bool {
        let unconditional = self.statements.iter().filter(|statement| {
            statement.allows
                && statement.caller_tests.is_empty()
                && statement.without_context == Expression::Known(true)
        });
        let actions = unconditional.map(|statement| statement.actions);
        actions
            .fold(ActionSet::default(), ActionSet::union)
            .includes(ActionSet::needing(Right::ShowKey))
    }
}

impl Translation {
    fn push_groups(
        &mut self,
        effect: &str,
        subject: &Subject,
        groups: &BTreeMap<Expression, Vec<String>>,
    ) -> Result<(), InvalidKeyPolicy> {
        let principal = comparison(subject).unwrap_or_else(|| "principal".to_owned());
        for (condition, actions) in groups {
            let mut text =
                format!("{effect}({principal}, action in [{}], resource)", actions.join(", "));
            if let Expression::Cedar(condition) = condition {
                let _ = write!(text, " when {{ {condition} }}");
            }
            self.push(&(text + ";\n"))?;
        }
        Ok(())
    }

    /// Adds a statement to the last policy, or starts another if it does not fit.
    fn push(&mut self, statement: &str) -> Result<(), InvalidKeyPolicy> {
        let is_full = self.policies.len() == KEY_POLICIES_MAX as usize;
        match self.policies.last_mut() {
            Some(last) if last.len() + statement.len() <= POLICY_TEXT_MAX => {
                last.push_str(statement);
            }
            Some(_) | None if is_full || statement.len() > POLICY_TEXT_MAX => {
                return Err(InvalidKeyPolicy::TooLarge);
            }
            Some(_) | None => self.policies.push(statement.to_owned()),
        }
        Ok(())
    }
}

/// The condition under which a statement applies to a request that needs `right`, ignoring the
/// principal.
fn condition(statement: &DocumentStatement, right: Right) -> Expression {
    let has = |action: &AwsAction| statement.actions.has(*action);
    let actions: Vec<_> = AwsAction::needing(right).collect();
    let coverage = match &actions[..] {
        [plain, wrapped] if has(plain) && !has(wrapped) => {
            Expression::Cedar("!context.sealed".into())
        }
        [plain, wrapped] if !has(plain) && has(wrapped) => {
            Expression::Cedar("context.sealed".into())
        }
        actions if actions.iter().any(has) => Expression::Known(true),
        _ => return Expression::Known(false),
    };
    let own = if has_context(right) { &statement.with_context } else { &statement.without_context };
    let caller_tests = statement.caller_tests.iter().map(|test| {
        let is_named =
            Expression::any(test.subjects.iter().filter_map(comparison).map(Expression::Cedar));
        if test.is_negated { is_named.negated() } else { is_named }
    });
    Expression::all([own.clone(), coverage].into_iter().chain(caller_tests))
}

/// The comparison with `principal`, or `None` if the subject matches everyone.
fn comparison(subject: &Subject) -> Option<String> {
    let (kind, id) = subject.cedar_entity()?;
    Some(format!("principal == {kind:?}::\"{}\"", id.escape_default()))
}

/// Groups the Cedar actions by their condition, and leaves out those for which it is false.
fn group_rights(
    condition: impl Fn(Right) -> Result<Expression, InvalidKeyPolicy>,
    forbids: bool,
) -> Result<BTreeMap<Expression, Vec<String>>, InvalidKeyPolicy> {
    let mut rights: Vec<_> = AwsAction::ALL.iter().map(|action| action.right()).collect();
    rights.dedup();
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for right in rights {
        // Natively, a key can also sign certificates and requests for them.
        let name = if forbids && right == Right::Sign { "any_sign" } else { right.as_str() };
        groups.entry(condition(right)?).or_default().push(format!("Action::\"{name}\""));
    }
    groups.remove(&Expression::Known(false));
    Ok(groups)
}
