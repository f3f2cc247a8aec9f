//! What a node serves: one service a noun, put together by whoever starts the node.

use access::Tokens;
use cluster::ClusterServices;
use custody::Keys;
use decision::Lane;
use ledger::Ledger;

/// Clones are the same services.
#[derive(Clone, Debug)]
pub struct Services {
    pub(crate) lane: Lane,
    pub(crate) keys: Keys,
    pub(crate) tokens: Tokens,
    pub(crate) cluster: ClusterServices,
    pub(crate) ledger: Ledger,
}

impl Services {
    /// They are out of reach afterwards: a protocol can only ask the edge.
    pub fn new(
        lane: Lane,
        keys: Keys,
        tokens: Tokens,
        cluster: ClusterServices,
        ledger: Ledger,
    ) -> Self {
        Self { lane, keys, tokens, cluster, ledger }
    }
}
