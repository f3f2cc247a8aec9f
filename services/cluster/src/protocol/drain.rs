//! The messages that coordinate draining a member.

use model_types::NodeId;
use serde::{Deserialize, Serialize};

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum DrainRpc {
    /// Requests the receiver's drain status. A node sends this to every member before it grants a
    /// drain.
    Poll,
    /// Requests the receiver's drain status for display only, without side effects.
    Inspect,
    /// Asks the leader for permission to stop.
    RequestStop,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum DrainResponse {
    Status(DrainStatus),
    /// The node `by` grants permission to stop.
    Granted {
        by: NodeId,
    },
    Wait(DrainBlockers),
}

/// The drain status that a member reports.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) struct DrainStatus {
    /// Identifies this run of the member's process. It changes on restart.
    pub(crate) run: u64,
    pub(crate) intent: DrainPhase,
    pub(crate) waits: Option<DrainBlockers>,
}

#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) enum DrainPhase {
    Idle,
    /// The member was asked to drain, and is waiting for permission to stop.
    Requested,
    /// The member has permission to stop, or is already shutting down.
    Stopping,
}

/// The nodes that a draining member must wait for before it can stop.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub struct DrainBlockers {
    pub nodes: Vec<NodeId>,
    /// Explains what blocks the drain and how to resolve it. `None` if nothing does.
    pub why: Option<String>,
}
