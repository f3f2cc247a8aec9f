//! What can happen to members, and to the operators who admit them.

use model_types::NodeId;
use serde::{Deserialize, Serialize};
use trust::OperatorsLink;

use super::state::{Member, Standing};
use crate::machine::changes;

changes! {
    /// What can happen to members, and to the operators who admit them.
    MemberChange {
        SetStanding -> Member,
        MoveMember -> Member,
        RotateOperators -> (),
    }
}

impl MemberChange {
    /// The oldest format of the state in which it may be applied.
    pub(crate) fn format(&self) -> u16 {
        match self {
            Self::SetStanding(_) | Self::MoveMember(_) => 1,
            Self::RotateOperators(_) => 3,
        }
    }

    /// Whether it is taken in while the disk is nearly full: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        match self {
            Self::SetStanding(_) | Self::MoveMember(_) | Self::RotateOperators(_) => true,
        }
    }

    /// Whether it brings text of its proposer.
    pub(crate) fn brings_text(&self) -> bool {
        match self {
            Self::MoveMember(_) | Self::RotateOperators(_) => true,
            Self::SetStanding(_) => false,
        }
    }
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct SetStanding {
    pub node: NodeId,
    pub standing: Standing,
}

/// A member says where it is now.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct MoveMember {
    pub node: NodeId,
    pub api_address: String,
    pub peer_address: String,
    pub zone: Option<String>,
}

/// Others may admit members from here on.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RotateOperators {
    pub link: OperatorsLink,
}
