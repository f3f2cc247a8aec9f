//! The challenge that a joining node's HSM must answer before operators see the join request.

use serde::{Deserialize, Serialize};

/// A throwaway KEK, wrapped to the joining node, which its HSM must unwrap.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Challenge {
    pub(crate) id: [u8; 16],
    pub(crate) share: Vec<u8>,
    pub(crate) canary: Vec<u8>,
}
