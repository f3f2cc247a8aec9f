//! What can happen to the cluster's CA.

use model_types::Span;
use serde::{Deserialize, Serialize};

use super::state::Authority;
use crate::keys::CreateKey;
use crate::machine::changes;

changes! {
    /// What can happen to the cluster's CA.
    AuthorityChange {
        RotateAuthority -> (),
        AdvanceAuthority -> (),
        DropFormerAuthority -> (),
    }
}

impl AuthorityChange {
    /// The oldest format of the state in which it may be applied.
    pub(crate) fn format(&self) -> u16 {
        match self {
            Self::RotateAuthority(_) | Self::AdvanceAuthority(_) | Self::DropFormerAuthority(_) => {
                3
            }
        }
    }

    /// Whether it is taken in while the disk is nearly full: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        match self {
            Self::DropFormerAuthority(_) => true,
            Self::RotateAuthority(_) | Self::AdvanceAuthority(_) => false,
        }
    }

    /// Whether it brings text of its proposer.
    pub(crate) fn brings_text(&self) -> bool {
        match self {
            Self::RotateAuthority(_) => true,
            Self::AdvanceAuthority(_) | Self::DropFormerAuthority(_) => false,
        }
    }
}

/// Another CA: it is trusted from here on, and issues when `after` is over.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RotateAuthority {
    pub authority: Authority,
    pub key: CreateKey,
    pub after: Span,
}

/// Does what is due in a rotation of the CA.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct AdvanceAuthority;

/// The CA before is not trusted any more.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct DropFormerAuthority;
