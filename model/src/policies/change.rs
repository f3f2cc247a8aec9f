//! What can happen to policies.

use model_types::{Name, Revision, Scope};
use serde::{Deserialize, Serialize};

use crate::access::{ACCESS_FORMAT, Put};
use crate::machine::changes;
use crate::machine::details::{Details, text};

changes! {
    /// What can happen to policies.
    PolicyChange {
        PutPolicy -> Put,
        DeletePolicy -> (),
    }
}

impl PolicyChange {
    /// The oldest format of the state in which it may be applied.
    #[expect(clippy::unused_self, reason = "every noun is asked the same")]
    pub(crate) fn format(&self) -> u16 {
        ACCESS_FORMAT
    }

    /// Whether it is taken in while the disk is nearly full: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        match self {
            Self::PutPolicy(it) => it.only_forbids,
            Self::DeletePolicy(_) => true,
        }
    }

    /// Whether it brings text of its proposer.
    pub(crate) fn brings_text(&self) -> bool {
        matches!(self, Self::PutPolicy(_))
    }

    pub(crate) fn about(&self) -> (&Scope, &Name) {
        match self {
            Self::PutPolicy(it) => (&it.scope, &it.id),
            Self::DeletePolicy(it) => (&it.scope, &it.id),
        }
    }

    pub(crate) fn details(&self) -> Details {
        let (scope, id) = self.about();
        let whole = if let Self::PutPolicy(it) = self { text(&it.text) } else { None };
        vec![("policy", text(id)), ("scope", text(scope)), ("text", whole)]
    }
}

/// Who proposes it has validated the text.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct PutPolicy {
    pub scope: Scope,
    pub id: Name,
    pub text: String,
    pub description: String,
    /// Then it is a revocation.
    pub only_forbids: bool,
    /// It has a forbid that may hold for one caller and not for another.
    pub singles_out: bool,
    pub expected: Option<Revision>,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct DeletePolicy {
    pub scope: Scope,
    pub id: Name,
    pub expected: Option<Revision>,
}
