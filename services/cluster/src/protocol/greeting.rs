//! The messages with which auto-bootstrap nodes learn whether their peers belong to a cluster.

use model_types::Lineage;
use serde::{Deserialize, Serialize};

#[derive(Deserialize, Serialize)]
pub(crate) struct Greeting {
    pub(crate) nonce: [u8; 16],
    pub(crate) tag: [u8; 32],
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct GreetingResponse {
    pub(crate) stage: BootstrapStage,
    pub(crate) tag: [u8; 32],
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) enum BootstrapStage {
    /// The node's volume has never belonged to a cluster. `expects` is a digest of its configured
    /// members and operators.
    Empty { name: String, expects: [u8; 32] },
    /// The node's volume once belonged to a cluster, so it waits to join one and never bootstraps.
    Returning,
    Member {
        lineage: Lineage,
        /// The digest of the operator keys, which the requesting node needs to build its join
        /// token. `None` if the cluster does not admit nodes automatically.
        admits: Option<[u8; 32]>,
        /// Whether the requesting node was removed from this cluster.
        removed_you: bool,
    },
}
