//! What members say to one another when one is told to end.

use model_types::NodeId;
use serde::{Deserialize, Serialize};

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum LeavingErrand {
    /// How does it stand with you? Asked of every member by whoever decides who may go.
    Standing,
    /// The same, to be shown.
    Look,
    /// Asked of the leader: I am told to end. May I?
    MayEnd,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum LeavingAnswer {
    Standing(Leave),
    /// It may end, by the word of this node.
    Go {
        by: NodeId,
    },
    Wait(Waits),
}

/// What a member says of its own leaving.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) struct Leave {
    /// Of this process: one that came back has another.
    pub(crate) run: u64,
    pub(crate) intent: Intent,
    pub(crate) waits: Option<Waits>,
}

#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) enum Intent {
    Stays,
    /// It was told to end, and waits until the cluster can spare it.
    Told,
    /// It was let go, or ends already.
    Goes,
}

/// Whom a member that is told to end waits for.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub struct Waits {
    pub nodes: Vec<NodeId>,
    /// What is in the way, and the way out; `None` where nothing is.
    pub why: Option<String>,
}
