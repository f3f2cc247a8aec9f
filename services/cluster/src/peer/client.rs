//! Sends RPCs other than Raft messages to one or all other cluster members.

use std::sync::Arc;
use std::time::Duration;

use model_types::{NodeId, Time};
use pipeline::Error;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;
use tokio::time::Instant;
use transport::{Bytes, CallError, PeerRejection, Peers};

use crate::handles::Handles;
use crate::membership::roster::Roster;
use crate::protocol;
use crate::protocol::{
    MESSAGE_PREFIX, MemberRequest, MemberResponse, PeerRpc, RPC_PREFIX, unexpected_response,
};

/// The timeout for a request that the leader executes on a member's behalf.
pub(crate) const LEADER_RPC_TIMEOUT: Duration = Duration::from_secs(5);

/// The RPC client for other members. Clones share connections.
#[derive(Clone, Debug)]
pub(crate) struct PeerClient {
    handles: Handles,
    peers: Peers,
    roster: Arc<Roster>,
}

/// Whether the leader is this node or another one.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LeaderLocation {
    Local,
    Remote(NodeId),
}

impl PeerClient {
    pub(crate) fn new(handles: Handles, peers: Peers, roster: Arc<Roster>) -> Self {
        Self { handles, peers, roster }
    }

    /// Locates the leader, so that the caller can either act locally or send an RPC. A leading
    /// arbiter counts as no leader, because a request may contain a credential.
    pub(crate) fn leader(&self) -> Result<LeaderLocation, Error> {
        match self.handles.local.leader().filter(|leader| !self.roster.is_arbiter(*leader)) {
            None => Err(Error::NotLeader { leader: None }),
            Some(leader) if leader == self.handles.local.node_id() => Ok(LeaderLocation::Local),
            Some(leader) => Ok(LeaderLocation::Remote(leader)),
        }
    }

    /// Waits until this node has applied every write acknowledged before the call. Local reads are
    /// then as fresh as reads on the leader.
    pub(crate) async fn catch_up(&self, deadline: Instant) -> Result<(), Error> {
        const RETRY_DELAY: Duration = Duration::from_millis(20);
        loop {
            // A failed read barrier has no side effects, so any error can be retried.
            if let Ok(index) = self.barrier().await {
                return self.handles.local.wait_applied(index, deadline).await;
            }
            if Instant::now() >= deadline {
                return Err(Error::NotLeader { leader: None });
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn barrier(&self) -> Result<u64, Error> {
        match self.leader()? {
            LeaderLocation::Local => self.handles.local.barrier().await,
            LeaderLocation::Remote(leader) => {
                let reply =
                    self.request(leader, MemberRequest::Barrier, LEADER_RPC_TIMEOUT).await?;
                let MemberResponse::Barrier(index) = reply else {
                    return Err(unexpected_response(&reply));
                };
                Ok(index)
            }
        }
    }

    /// Sends a request to a member, and converts failure responses into errors.
    pub(crate) async fn request(
        &self,
        node: NodeId,
        message: MemberRequest,
        limit: Duration,
    ) -> Result<MemberResponse, Error> {
        match self.call(node, &message, limit).await {
            Ok(MemberResponse::NotLeader { leader }) => Err(Error::NotLeader { leader }),
            Ok(MemberResponse::Failed(reason)) => Err(Error::Internal(reason)),
            Ok(
                reply @ (MemberResponse::Done
                | MemberResponse::Status(_)
                | MemberResponse::Clock(_)
                | MemberResponse::Certificate(_)
                | MemberResponse::Join(_)
                | MemberResponse::Format { .. }
                | MemberResponse::Barrier(_)
                | MemberResponse::BackupStatus(_)
                | MemberResponse::Recovery(_)
                | MemberResponse::LogStart { .. }),
            ) => Ok(reply),
            Err(error) => Err(call_error(&self.handles.local.node_label(node), &error)),
        }
    }

    /// Sends a request to all other members concurrently, each with the timeout `limit`.
    pub(crate) async fn broadcast(
        &self,
        message: fn() -> MemberRequest,
        limit: Duration,
    ) -> Vec<(NodeId, Result<MemberResponse, CallError>)> {
        self.call_each(self.others().collect(), message, limit).await
    }

    /// Sends a request to these members concurrently, each with the timeout `limit`.
    pub(crate) async fn call_each(
        &self,
        nodes: Vec<NodeId>,
        message: fn() -> MemberRequest,
        limit: Duration,
    ) -> Vec<(NodeId, Result<MemberResponse, CallError>)> {
        let mut requests = JoinSet::new();
        for node in nodes {
            let peer_client = self.clone();
            requests.spawn(async move { (node, peer_client.call(node, &message(), limit).await) });
        }
        requests.join_all().await
    }

    /// Measures the round-trip time to each other member. Members that do not respond are omitted.
    pub(crate) async fn round_trips(&self, limit: Duration) -> Vec<(NodeId, Duration)> {
        let mut requests = JoinSet::new();
        for node in self.others() {
            let peer_client = self.clone();
            requests.spawn(async move {
                let started_at = Instant::now();
                let response = peer_client.call(node, &MemberRequest::Clock, limit).await;
                response.is_ok().then(|| (node, started_at.elapsed()))
            });
        }
        requests.join_all().await.into_iter().flatten().collect()
    }

    pub(crate) async fn call(
        &self,
        node: NodeId,
        message: &MemberRequest,
        limit: Duration,
    ) -> Result<MemberResponse, CallError> {
        let reply = self.send(node, MESSAGE_PREFIX, trust::encode(message), limit).await?;
        trust::decode(&reply)
            .map_err(|error| PeerRejection::Invalid(format!("malformed response: {error}")).into())
    }

    /// Sends an RPC to a member. `T` is the response type of that RPC.
    pub(crate) async fn rpc<T: DeserializeOwned>(
        &self,
        node: NodeId,
        rpc: &PeerRpc,
    ) -> Result<T, Error> {
        let response = self.send(node, RPC_PREFIX, trust::encode(rpc), LEADER_RPC_TIMEOUT).await;
        protocol::decode_response(
            &response.map_err(|error| call_error(&self.handles.local.node_label(node), &error))?,
        )
    }

    /// Sends an RPC with a custom timeout and returns the transport error, for callers that need to
    /// know why it failed.
    pub(crate) async fn rpc_with_timeout<T: DeserializeOwned>(
        &self,
        node: NodeId,
        rpc: &PeerRpc,
        limit: Duration,
    ) -> Result<T, CallError> {
        let response = self.send(node, RPC_PREFIX, trust::encode(rpc), limit).await?;
        protocol::decode_response(&response)
            .map_err(|error| PeerRejection::Unavailable(error.to_string()).into())
    }

    /// Sends an RPC to all other members concurrently. Members that time out or do not support the
    /// RPC are omitted.
    pub(crate) async fn broadcast_rpc<T: DeserializeOwned>(
        &self,
        rpc: fn() -> PeerRpc,
        limit: Duration,
    ) -> Vec<(NodeId, T)> {
        let mut requests = JoinSet::new();
        for node in self.others() {
            let peer_client = self.clone();
            requests.spawn(async move {
                let rpc = trust::encode(&rpc());
                (node, peer_client.send(node, RPC_PREFIX, rpc, limit).await)
            });
        }
        let responses = requests.join_all().await.into_iter();
        let read =
            |response: Result<Bytes, CallError>| protocol::decode_response(&response.ok()?).ok();
        responses.filter_map(|(node, response)| Some((node, read(response)?))).collect()
    }

    /// Returns when this node last received anything from the member.
    pub(crate) fn last_heard(&self, node: NodeId) -> Option<Time> {
        let ago = self.peers.last_seen(node.0)?.elapsed();
        let ago = u64::try_from(ago.as_millis()).unwrap_or(u64::MAX);
        Some(Time(self.handles.local.now().0.saturating_sub(ago)))
    }

    pub(crate) fn others(&self) -> impl Iterator<Item = NodeId> {
        let me = self.handles.local.node_id();
        self.roster.peers().into_keys().filter(move |node| *node != me)
    }

    async fn send(
        &self,
        node: NodeId,
        prefix: u8,
        body: Vec<u8>,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        let peer = self.roster.peer(node);
        let address = peer.ok_or(transport::NotSent::NoSuchNode(node.0))?.peer_address;
        let request = Bytes::from([&[prefix], &body[..]].concat());
        let deadline = Instant::now() + limit;
        self.peers.call(node.0, &address, transport::Channel::Forward, request, deadline).await
    }
}

fn call_error(node: &model_types::NodeLabel, error: &CallError) -> Error {
    match error {
        CallError::Unknown(_) => Error::OutcomeUnknown,
        CallError::NotSent(_) | CallError::Rejected(_) => {
            Error::Internal(format!("{node}: {error}"))
        }
    }
}
