//! How the expected members of an installation tell one another how far they are.

use model_types::Lineage;
use serde::{Deserialize, Serialize};

#[derive(Deserialize, Serialize)]
pub(crate) struct Greeting {
    pub(crate) nonce: [u8; 16],
    pub(crate) tag: [u8; 32],
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Greeted {
    pub(crate) stage: Stage,
    pub(crate) tag: [u8; 32],
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) enum Stage {
    /// Its volume never belonged to a cluster. Under which name it runs, and the digest of whom it expects
    /// and of its operators.
    Empty { name: String, expects: [u8; 32] },
    /// Its volume belonged to one: it founds nothing, and waits for one to join.
    Returning,
    Member {
        lineage: Lineage,
        /// The digest of the operators in the join token of the installation, while it admits.
        admits: Option<[u8; 32]>,
        /// Whether the asker was one of its members and is none any more.
        removed_you: bool,
    },
}
