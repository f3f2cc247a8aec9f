//! The status of an upgrade to a newer state format.

use serde::{Deserialize, Serialize};

use crate::NodeId;
use model_types::words;

/// A pending upgrade of the format in which the cluster stores its state.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FormatSwitch {
    /// The state format that the cluster will upgrade to.
    pub to: u32,
    /// The members that block the format upgrade. Empty if the upgrade is about to happen.
    pub waits_for: Vec<FormatWait>,
}

/// A member that blocks the upgrade of the state format.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FormatWait {
    pub node: NodeId,
    pub reason: FormatWaitReason,
}

words! {
    /// Why a member blocks the upgrade of the state format.
    FormatWaitReason {
        /// The member does not respond to the leader.
        NoAnswer = "no_answer",
        /// The member runs a release that does not support the new state format.
        ReadsOlder = "reads_older",
        ..Unknown
    }
}
