//! A client for the RPCs that recovery sends to peers outside the Raft protocol.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use model_types::NodeId;
use serde::de::DeserializeOwned;
use thiserror::Error;
use tokio::time::Instant;
use transport::{CallError, Lane, Peers};

use crate::config::Addresses;
use crate::consensus::messages::Message;
use crate::storage::codec::{decode, encode};

/// An RPC to a peer failed, or its response could not be decoded.
#[derive(Debug, Error)]
pub(crate) enum AskError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Unreadable(#[from] io::Error),
}

#[derive(Clone)]
pub(crate) struct OtherMembers {
    pub(crate) me: NodeId,
    pub(crate) peers: Peers,
    pub(crate) addresses: Arc<dyn Addresses>,
}

/// A member whose address is known.
#[derive(Clone, Debug)]
pub(crate) struct OtherMember {
    pub(crate) node: NodeId,
    address: String,
}

impl OtherMembers {
    pub(crate) fn known(&self) -> Vec<OtherMember> {
        let members = self.addresses.members().into_iter().filter(|node| *node != self.me);
        let known = |node| Some(OtherMember { node, address: self.addresses.peer_address(node)? });
        members.filter_map(known).collect()
    }

    pub(crate) fn find(&self, node: NodeId) -> Option<OtherMember> {
        self.known().into_iter().find(|other| other.node == node)
    }

    pub(crate) async fn ask<T: DeserializeOwned>(
        &self,
        other: &OtherMember,
        question: &Message,
        within: Duration,
    ) -> Result<T, AskError> {
        Ok(decode(&self.call(other, question, within).await?)?)
    }

    pub(crate) async fn call(
        &self,
        other: &OtherMember,
        question: &Message,
        within: Duration,
    ) -> Result<Bytes, CallError> {
        let (question, deadline) = (Bytes::from(encode(question)), Instant::now() + within);
        self.peers.call(other.node.0, &other.address, Lane::Raft, question, deadline).await
    }
}
