//! A parsed Cedar policy, which consists of one or more statements.

use model_types::{Name, Right, Scope};
use sha2::{Digest, Sha256};

use crate::attributes::AttributeSet;
use crate::groups::EFFECT_GROUPS_FORMAT;
use crate::statement::Statement;
use crate::syntax;

/// The first state format whose nodes all have `context.aws` in their schema.
const AWS_CONTEXT_FORMAT: u16 = 6;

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

    /// Returns the minimum state format version that the cluster needs before it may store this
    /// policy, and the feature that needs it. This is `None` unless the policy uses a feature that
    /// nodes on older releases would evaluate incorrectly.
    pub fn required_format(&self) -> Option<(u16, &'static str)> {
        let names_aws = |statement: &Statement| {
            let mentions = statement.mentions();
            mentions.contains(AttributeSet::AWS)
                && !mentions.contains(AttributeSet::WHOLE_CONTEXT.public())
        };
        if self.statements.iter().any(names_aws) {
            return Some((AWS_CONTEXT_FORMAT, "conditions on `context.aws`"));
        }
        let has_groups = self.statements.iter().any(|it| !it.effect_groups.is_empty());
        has_groups.then_some((EFFECT_GROUPS_FORMAT, "the action groups `any_*`"))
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
