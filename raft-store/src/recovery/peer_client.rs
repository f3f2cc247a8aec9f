//! A client for the RPCs that recovery sends to peers outside the Raft protocol.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use model_types::NodeId;
use serde::de::DeserializeOwned;
use thiserror::Error;
use tokio::time::Instant;
use transport::{CallError, Channel, Peers};

use crate::config::AddressBook;
use crate::consensus::messages::RaftMessage;
use crate::storage::codec::{decode, encode};

/// An RPC to a peer failed, or its response could not be decoded.
#[derive(Debug, Error)]
pub(crate) enum QueryError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Unreadable(#[from] io::Error),
}

#[derive(Clone)]
pub(crate) struct RecoveryClient {
    pub(crate) own_id: NodeId,
    pub(crate) peers: Peers,
    pub(crate) addresses: Arc<dyn AddressBook>,
}

/// A member whose address is known.
#[derive(Clone, Debug)]
pub(crate) struct KnownPeer {
    pub(crate) node: NodeId,
    address: String,
}

impl RecoveryClient {
    pub(crate) fn known_peers(&self) -> Vec<KnownPeer> {
        let members = self.addresses.members().into_iter().filter(|node| *node != self.own_id);
        let known = |node| Some(KnownPeer { node, address: self.addresses.peer_address(node)? });
        members.filter_map(known).collect()
    }

    pub(crate) fn find(&self, node: NodeId) -> Option<KnownPeer> {
        self.known_peers().into_iter().find(|peer| peer.node == node)
    }

    pub(crate) async fn query<T: DeserializeOwned>(
        &self,
        peer: &KnownPeer,
        request: &RaftMessage,
        time_limit: Duration,
    ) -> Result<T, QueryError> {
        Ok(decode(&self.call(peer, request, time_limit).await?)?)
    }

    pub(crate) async fn call(
        &self,
        peer: &KnownPeer,
        request: &RaftMessage,
        time_limit: Duration,
    ) -> Result<Bytes, CallError> {
        let request = Bytes::from(encode(request));
        let deadline = Instant::now() + time_limit;
        self.peers.call(peer.node.0, &peer.address, Channel::Raft, request, deadline).await
    }
}
