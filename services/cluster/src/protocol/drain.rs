//! The messages that coordinate draining a member.

use model_types::NodeId;
use serde::{Deserialize, Serialize};

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum LeavingErrand {
    /// Requests the receiver's drain status. A node sends this to every member before it grants a
    /// drain.
    Standing,
    /// Requests the receiver's drain status for display only, without side effects.
    Look,
    /// Asks the leader for permission to stop.
    MayEnd,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum LeavingAnswer {
    Standing(Leave),
    /// The node `by` grants permission to stop.
    Go {
        by: NodeId,
    },
    Wait(Waits),
}

/// The drain status that a member reports.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) struct Leave {
    /// Identifies this run of the member's process. It changes on restart.
    pub(crate) run: u64,
    pub(crate) intent: Intent,
    pub(crate) waits: Option<Waits>,
}

#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) enum Intent {
    Stays,
    /// The member was asked to drain, and is waiting for permission to stop.
    Told,
    /// The member has permission to stop, or is already shutting down.
    Goes,
}

/// The nodes that a draining member must wait for before it can stop.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub struct Waits {
    pub nodes: Vec<NodeId>,
    /// Explains what blocks the drain and how to resolve it. `None` if nothing does.
    pub why: Option<String>,
}
