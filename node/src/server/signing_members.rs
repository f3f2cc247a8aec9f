//! Lets the signing tokens reach the other members.

use std::sync::Arc;

use cluster_service::Roster;
use model_types::NodeId;
use tokio::time::Instant;
use transport::{BoxFuture, Channel, Peers};
use trust::TrustRoot;

#[derive(Debug)]
pub(super) struct SigningMembers {
    pub(super) own_id: NodeId,
    pub(super) peers: Peers,
    pub(super) roster: Arc<Roster>,
}

impl signing_tokens::Members for SigningMembers {
    fn others(&self) -> Vec<NodeId> {
        let mut others = Vec::from_iter(self.roster.peers());
        others.retain(|(node, peer)| *node != self.own_id && !peer.statement.is_arbiter());
        others.sort_by_key(|(_, peer)| peer.is_standby);
        others.into_iter().map(|(node, _)| node).collect()
    }

    fn call(
        &self,
        to: NodeId,
        message: Vec<u8>,
        deadline: Instant,
    ) -> BoxFuture<'_, Option<Vec<u8>>> {
        Box::pin(async move {
            let address = self.roster.peer(to)?.peer_address;
            let call = self.peers.call(to.0, &address, Channel::Forward, message.into(), deadline);
            call.await.ok().map(Vec::from)
        })
    }

    fn operators(&self) -> Arc<TrustRoot> {
        self.roster.pinned()
    }
}
