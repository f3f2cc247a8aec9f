//! What a node serves: one service a noun, put together by whoever starts the node.

use access_service::Access;
use audit_service::Ledger;
use cluster_service::ClusterServices;
use key_service::Keys;
use pipeline::{Invocation, Lane};

/// Clones are the same services.
#[derive(Clone, Debug)]
pub struct Services {
    pub(crate) lane: Lane,
    pub(crate) keys: Keys,
    pub(crate) access: Access,
    pub(crate) cluster: ClusterServices,
    pub(crate) ledger: Ledger,
}

impl Services {
    /// They are out of reach afterwards: a protocol can only ask the edge.
    pub fn new(
        lane: Lane,
        keys: Keys,
        access: Access,
        cluster: ClusterServices,
        ledger: Ledger,
    ) -> Self {
        Self { lane, keys, access, cluster, ledger }
    }

    /// After a caller was refused: whether an issuer turns out to have keys that the state did not know.
    pub(crate) async fn look_for_key(&self, invocation: &Invocation) -> bool {
        match invocation.trace.take_lacking_issuer() {
            Some(issuer) => self.access.look_for_key(&issuer).await,
            None => false,
        }
    }
}
