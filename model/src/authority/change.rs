//! Commands that rotate the cluster's CA.

use model_types::Span;
use serde::{Deserialize, Serialize};

use super::state::Authority;
use crate::keys::CreateKey;
use crate::machine::changes;

changes! {
    /// A change to the cluster's CA.
    AuthorityChange {
        RotateAuthority -> (),
        AdvanceAuthority -> (),
        DropFormerAuthority -> (),
    }
}

impl AuthorityChange {
    /// Returns the version of the replicated state's format that introduced this change. The
    /// cluster must be upgraded to at least that version before the change is accepted.
    pub(crate) fn format(&self) -> u16 {
        match self {
            Self::RotateAuthority(_) | Self::AdvanceAuthority(_) | Self::DropFormerAuthority(_) => {
                3
            }
        }
    }

    /// Whether this change is allowed on a nearly full disk: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        match self {
            Self::DropFormerAuthority(_) => true,
            Self::RotateAuthority(_) | Self::AdvanceAuthority(_) => false,
        }
    }

    /// Whether this change stores text supplied by a client. If so, the state machine checks that
    /// the records it writes stay within the size limit.
    pub(crate) fn stores_caller_text(&self) -> bool {
        match self {
            Self::RotateAuthority(_) => true,
            Self::AdvanceAuthority(_) | Self::DropFormerAuthority(_) => false,
        }
    }
}

/// Announces a new CA. It is trusted immediately and starts issuing certificates once `after` has
/// elapsed.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RotateAuthority {
    pub authority: Authority,
    pub key: CreateKey,
    pub after: Span,
}

/// Performs the steps of a CA rotation that are due.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct AdvanceAuthority;

/// Stops trusting the previous CA.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct DropFormerAuthority;
