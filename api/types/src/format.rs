//! The switch to a newer format of the state.

use serde::{Deserialize, Serialize};

use crate::NodeId;
use model_types::words;

/// The switch to a newer format of the stored state.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FormatSwitch {
    /// The next format.
    pub to: u32,
    /// The members that delay the switch. Empty when the switch is about to happen.
    pub waits_for: Vec<FormatWait>,
}

/// A member that delays the switch.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FormatWait {
    pub node: NodeId,
    pub reason: FormatWaitReason,
}

words! {
    /// Why a member delays the switch.
    FormatWaitReason {
        /// The member does not answer the leader.
        NoAnswer = "no_answer",
        /// The member reads older formats only.
        ReadsOlder = "reads_older",
        ..Unknown
    }
}
