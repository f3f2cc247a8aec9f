//! A parsed Cedar policy, which consists of one or more statements.

use model_types::{Name, Right, Scope};
use sha2::{Digest, Sha256};

use crate::statement::{Effect, Statement};
use crate::syntax;

/// A stored policy and its parsed statements.
#[derive(Debug)]
pub struct Policy {
    scope: Scope,
    id: Name,
    audit_name: String,
    text: String,
    /// The SHA-256 of the policy text.
    pub(crate) digest: [u8; 32],
    statements: Vec<Statement>,
}

impl Policy {
    /// Parses a policy without validating it, so that policies stored under an older schema are
    /// still evaluated.
    pub fn parse(scope: Scope, id: Name, text: &str) -> Self {
        let statements = syntax::parse(text).into_iter().flatten().map(Statement::new).collect();
        Self { statements, ..Self::document(scope, id, text) }
    }

    /// An empty policy that represents an AWS key policy in audit records and explanations.
    pub(crate) fn document(scope: Scope, id: Name, text: &str) -> Self {
        let audit_name = match scope {
            Scope::Cluster => format!("cluster/{id}"),
            Scope::Namespace(_) => id.to_string(),
            Scope::Key(..) => format!("key/{id}"),
        };
        let digest = Sha256::digest(text).into();
        Self { scope, id, audit_name, text: text.into(), digest, statements: Vec::new() }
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

    /// Whether the policy was parsed successfully. False if it has a syntax error, exceeds the
    /// limits, is a template or is empty.
    pub fn is_readable(&self) -> bool {
        !self.statements.is_empty()
    }

    /// Returns the policy's statements in source order.
    pub fn statements(&self) -> &[Statement] {
        &self.statements
    }

    /// Returns the text without its `permit` statements. An unreadable policy, which denies, is
    /// returned whole.
    pub fn forbids_text(&self) -> String {
        let is_forbid = |statement: &&Statement| statement.effect() == Effect::Forbid;
        if self.statements.iter().all(|statement| is_forbid(&statement)) {
            return self.text.clone();
        }
        let forbids = self.statements.iter().filter(is_forbid);
        let sources = forbids.filter_map(|statement| statement.cedar.loc()?.snippet());
        sources.collect::<Vec<_>>().join("\n")
    }

    /// Returns the name that identifies this policy in audit records.
    pub fn audit_name(&self) -> &str {
        &self.audit_name
    }

    /// Whether the action is denied because this stored policy cannot be parsed. The policy might
    /// forbid anything, so it fails closed and blocks every action except revoking keys or access
    /// and managing policies.
    pub(crate) fn blocks(&self, right: Right) -> bool {
        use Right::{DeletePolicy, ListPolicies, PutPolicy, ShowPolicy};
        !(self.is_readable()
            || right.revokes()
            || matches!(right, PutPolicy | DeletePolicy | ListPolicies | ShowPolicy))
    }
}
