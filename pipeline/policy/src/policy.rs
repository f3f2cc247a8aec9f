//! A stored policy: one text of one or more statements.

use model_types::{Name, Right, Scope};
use sha2::{Digest, Sha256};

use crate::groups::EFFECT_GROUPS_FORMAT;
use crate::statement::Statement;
use crate::syntax;

#[derive(Debug)]
pub struct Policy {
    scope: Scope,
    id: Name,
    recorded: String,
    text: String,
    /// Of the text.
    pub(crate) digest: [u8; 32],
    statements: Vec<Statement>,
}

impl Policy {
    /// Does not validate: what was stored under another schema is still evaluated.
    pub fn parse(scope: Scope, id: Name, text: &str) -> Self {
        let recorded = match scope {
            Scope::Cluster => format!("cluster/{id}"),
            Scope::Namespace(_) => id.to_string(),
            Scope::Key(..) => format!("key/{id}"),
        };
        let statements = syntax::parse(text).into_iter().flatten().map(Statement::new).collect();
        let digest = Sha256::digest(text).into();
        Self { scope, id, recorded, text: text.into(), digest, statements }
    }

    pub fn id(&self) -> &Name {
        &self.id
    }

    pub fn scope(&self) -> &Scope {
        &self.scope
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    /// False for a text that does not parse, is beyond the bounds, is a template or has no statement.
    pub fn is_readable(&self) -> bool {
        !self.statements.is_empty()
    }

    /// In the order of the text.
    pub fn statements(&self) -> &[Statement] {
        &self.statements
    }

    /// The state format from which on it may be stored, if older nodes would evaluate it wrongly.
    pub fn required_format(&self) -> Option<u16> {
        self.statements.iter().any(|it| it.has_effect_group).then_some(EFFECT_GROUPS_FORMAT)
    }

    /// Its name in a leaf of the audit log.
    pub fn recorded(&self) -> &str {
        &self.recorded
    }

    /// An unreadable text may have been a `forbid` of anything. Only revoking and mending it go on.
    pub(crate) fn blocks(&self, right: Right) -> bool {
        use Right::{DeletePolicy, ListPolicies, PutPolicy, ShowPolicy};
        !(self.is_readable()
            || right.revokes()
            || matches!(right, PutPolicy | DeletePolicy | ListPolicies | ShowPolicy))
    }
}
