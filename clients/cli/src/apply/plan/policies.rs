//! Compares two texts of a policy, statement by statement.

use model_types::limits::POLICY_TEXT_MAX;

use super::Change;
use crate::apply::cedar::{self, Statement};
use crate::apply::references::is_unresolved_literal;
use crate::apply::validate::FieldError;

pub(super) struct PolicyChange<'a> {
    old: Vec<Statement<'a>>,
    new: Vec<Statement<'a>>,
}

impl<'a> PolicyChange<'a> {
    pub(super) fn new(text: &'a Change) -> Self {
        let [old, new] =
            [&text.old, &text.new].map(|text| cedar::statements(text.as_str().unwrap_or_default()));
        Self { old, new }
    }

    fn added(&self) -> impl Iterator<Item = &Statement<'a>> {
        self.new.iter().filter(|statement| !self.old.contains(statement))
    }

    fn dropped(&self) -> impl Iterator<Item = &Statement<'a>> {
        self.old.iter().filter(|statement| !self.new.contains(statement))
    }

    pub(super) fn adds_forbid(&self) -> bool {
        self.added().any(Statement::is_forbid)
    }

    pub(super) fn adds_permit(&self) -> bool {
        self.added().any(|statement| !statement.is_forbid())
    }

    pub(super) fn drops_permit(&self) -> bool {
        self.dropped().any(|statement| !statement.is_forbid())
    }

    /// A text with all the new `forbid` statements and none of the new `permit` statements. It keeps the dropped
    /// `permit` statements too, if that is asked for and they fit.
    pub(super) fn intermediate_text(&self, keeps_dropped: bool) -> String {
        let text = |keeps_dropped: bool| {
            let permits = self
                .old
                .iter()
                .filter(|old| !old.is_forbid() && (keeps_dropped || self.new.contains(old)));
            let statements = permits.chain(self.new.iter().filter(|new| new.is_forbid()));
            statements.map(|statement| statement.text).collect::<Vec<_>>().join("\n")
        };
        let full = text(keeps_dropped);
        // Each name becomes an id, which can be longer.
        let growth = 32 * (full.matches("Key::").count() + full.matches("machine/").count());
        if full.len() + growth <= POLICY_TEXT_MAX { full } else { text(false) }
    }
}

/// Rejects a change that removes or rewrites a `forbid` statement, which may be an emergency measure.
pub(super) fn check_update(changes: &[Change]) -> Result<(), FieldError> {
    let Some(text) = changes.iter().find(|change| change.path == "text") else { return Ok(()) };
    let policy = PolicyChange::new(text);
    let mut added: Vec<_> = policy.added().collect();
    for dropped in policy.dropped().filter(|statement| statement.is_forbid()) {
        let Some(successor) = added.iter().position(|new| only_renews_references(dropped, new))
        else {
            let statement = dropped.text.split_whitespace().collect::<Vec<_>>().join(" ");
            return Err(FieldError::new(
                "text",
                format_args!(
                    "`apply` never removes or rewrites a `forbid` statement, and the file lacks `{statement}`: \
                     add it to the file, or change the policy with `policy put` first"
                ),
            ));
        };
        added.swap_remove(successor);
    }
    Ok(())
}

/// Whether `new` differs only where `old` has a reference that matches nothing. That happens when a revoked machine is
/// created again.
fn only_renews_references(old: &Statement<'_>, new: &Statement<'_>) -> bool {
    let is_renewed = |position: usize| {
        let entity = position.checked_sub(3).map(|start| old.tokens[start]);
        matches!(entity, Some("Service" | "Key")) && is_unresolved_literal(old.tokens[position])
    };
    old.tokens.len() == new.tokens.len()
        && (0..old.tokens.len())
            .all(|position| old.tokens[position] == new.tokens[position] || is_renewed(position))
}
