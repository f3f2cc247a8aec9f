//! Commands that store and delete Cedar policies.

use model_types::{Name, Revision, Scope};
use serde::{Deserialize, Serialize};

use super::PutPolicyDocument;
use crate::access::PutOutcome;
use crate::machine::changes;
use crate::machine::details::{Details, text};

changes! {
    /// A change to a Cedar policy.
    PolicyChange(change) {
        PutPolicy -> PutOutcome, since 4, reserve change.only_forbids, text true, sensitive [];
        DeletePolicy -> (), since 4, reserve true, text false, sensitive [];
        PutPolicyDocument -> (), since 5, reserve false, text true, sensitive [];
    }
}

impl PolicyChange {
    pub(crate) fn scope_and_id(&self) -> (&Scope, &Name) {
        match self {
            Self::PutPolicy(it) => (&it.scope, &it.id),
            Self::DeletePolicy(it) => (&it.scope, &it.id),
            Self::PutPolicyDocument(it) => (&it.scope, &it.id),
        }
    }

    pub(crate) fn details(&self) -> Details {
        let (scope, id) = self.scope_and_id();
        if let Self::PutPolicyDocument(it) = self {
            return [vec![("policy", text(id)), ("scope", text(scope))], it.document.details()]
                .concat();
        }
        let policy_text = if let Self::PutPolicy(it) = self { text(&it.text) } else { None };
        vec![("policy", text(id)), ("scope", text(scope)), ("text", policy_text)]
    }
}

/// Creates or replaces a policy. The proposer must have validated the Cedar text.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct PutPolicy {
    pub scope: Scope,
    pub id: Name,
    pub text: String,
    pub description: String,
    /// Whether the Cedar policy has only `forbid` statements. Storing such a policy counts as
    /// revoking access, which is allowed even on a nearly full disk.
    pub only_forbids: bool,
    /// Whether the policy has a `forbid` that can apply to some callers but not to others.
    pub singles_out: bool,
    pub expected: Option<Revision>,
}

/// Deletes a Cedar policy from a scope.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct DeletePolicy {
    pub scope: Scope,
    pub id: Name,
    pub expected: Option<Revision>,
}
