//! What a joiner's slot has to open before the node is shown to an operator.

use serde::{Deserialize, Serialize};

/// What the joiner is sent.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Challenge {
    pub(crate) id: [u8; 16],
    pub(crate) share: Vec<u8>,
    pub(crate) canary: Vec<u8>,
}
