//! Sends RPCs to one or all other members over the forward channel.

use std::sync::Arc;
use std::time::Duration;

use model_types::{NodeId, Time};
use pipeline::Error;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;
use tokio::time::Instant;
use transport::{Bytes, CallError, Peers, Refusal};

use crate::handles::Handles;
use crate::membership::roster::Roster;
use crate::protocol;
use crate::protocol::{ERRAND_PREFIX, Errand, LANE_PREFIX, Message, Reply, unexpected};

/// The timeout for a request that the leader executes on a member's behalf.
pub(crate) const PATIENCE: Duration = Duration::from_secs(5);

/// The RPC client for other members. Clones share connections.
#[derive(Clone, Debug)]
pub(crate) struct Messenger {
    handles: Handles,
    peers: Peers,
    roster: Arc<Roster>,
}

/// Whether the leader is this node or another one.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Leader {
    Here,
    There(NodeId),
}

impl Messenger {
    pub(crate) fn new(handles: Handles, peers: Peers, roster: Arc<Roster>) -> Self {
        Self { handles, peers, roster }
    }

    /// Locates the leader, so that the caller can either act locally or send an RPC.
    pub(crate) fn leader(&self) -> Result<Leader, Error> {
        match self.handles.local.leader() {
            None => Err(Error::NotLeader { leader: None }),
            Some(leader) if leader == self.handles.local.node_id() => Ok(Leader::Here),
            Some(leader) => Ok(Leader::There(leader)),
        }
    }

    /// Waits until this node has applied every write acknowledged before the call. Local reads are
    /// then as fresh as reads on the leader.
    pub(crate) async fn follow(&self, until: Instant) -> Result<(), Error> {
        const LOOK_AGAIN: Duration = Duration::from_millis(20);
        loop {
            // A failed read barrier has no side effects, so any error can be retried.
            if let Ok(index) = self.barrier().await {
                return Ok(self.handles.local.applied(index, until).await?);
            }
            if Instant::now() >= until {
                return Err(Error::NotLeader { leader: None });
            }
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }

    async fn barrier(&self) -> Result<u64, Error> {
        match self.leader()? {
            Leader::Here => self.handles.local.barrier().await,
            Leader::There(leader) => {
                let reply = self.ask(leader, Message::Barrier, PATIENCE).await?;
                let Reply::Barrier(index) = reply else { return Err(unexpected(&reply)) };
                Ok(index)
            }
        }
    }

    /// Sends a request to a member, and converts failure responses into errors.
    pub(crate) async fn ask(
        &self,
        node: NodeId,
        message: Message,
        limit: Duration,
    ) -> Result<Reply, Error> {
        match self.call(node, &message, limit).await {
            Ok(Reply::NotLeader { leader }) => Err(Error::NotLeader { leader }),
            Ok(Reply::Failed(why)) => Err(Error::Internal(why)),
            Ok(
                reply @ (Reply::Done
                | Reply::Status(_)
                | Reply::Clock(_)
                | Reply::Certificate(_)
                | Reply::Join(_)
                | Reply::Format { .. }
                | Reply::Barrier(_)
                | Reply::BackupStatus(_)
                | Reply::Recovery(_)
                | Reply::Keeps { .. }),
            ) => Ok(reply),
            Err(error) => Err(failed(node, &error)),
        }
    }

    /// Sends a request to all other members concurrently, each with the timeout `limit`.
    pub(crate) async fn ask_others(
        &self,
        message: fn() -> Message,
        limit: Duration,
    ) -> Vec<(NodeId, Result<Reply, CallError>)> {
        let mut asked = JoinSet::new();
        for node in self.others() {
            let messenger = self.clone();
            asked.spawn(async move { (node, messenger.call(node, &message(), limit).await) });
        }
        asked.join_all().await
    }

    /// Measures the round-trip time to each other member. Members that do not respond are omitted.
    pub(crate) async fn round_trips(&self, limit: Duration) -> Vec<(NodeId, Duration)> {
        let mut asked = JoinSet::new();
        for node in self.others() {
            let messenger = self.clone();
            asked.spawn(async move {
                let began = Instant::now();
                let answer = messenger.call(node, &Message::Clock, limit).await;
                answer.is_ok().then(|| (node, began.elapsed()))
            });
        }
        asked.join_all().await.into_iter().flatten().collect()
    }

    pub(crate) async fn call(
        &self,
        node: NodeId,
        message: &Message,
        limit: Duration,
    ) -> Result<Reply, CallError> {
        let reply = self.send(node, LANE_PREFIX, trust::encode(message), limit).await?;
        trust::decode(&reply)
            .map_err(|error| Refusal::Invalid(format!("malformed response: {error}")).into())
    }

    /// Sends an RPC to a member. `T` is the response type of that RPC.
    pub(crate) async fn errand<T: DeserializeOwned>(
        &self,
        node: NodeId,
        errand: &Errand,
    ) -> Result<T, Error> {
        let answer = self.send(node, ERRAND_PREFIX, trust::encode(errand), PATIENCE).await;
        protocol::read(&answer.map_err(|error| failed(node, &error))?)
    }

    /// Sends an RPC with a custom timeout and returns the transport error, for callers that need to
    /// know why it failed.
    pub(crate) async fn errand_within<T: DeserializeOwned>(
        &self,
        node: NodeId,
        errand: &Errand,
        limit: Duration,
    ) -> Result<T, CallError> {
        let answer = self.send(node, ERRAND_PREFIX, trust::encode(errand), limit).await?;
        protocol::read(&answer).map_err(|error| Refusal::Unavailable(error.to_string()).into())
    }

    /// Sends an RPC to all other members concurrently. Members that time out or do not support the
    /// RPC are omitted.
    pub(crate) async fn errand_to_others<T: DeserializeOwned>(
        &self,
        errand: fn() -> Errand,
        limit: Duration,
    ) -> Vec<(NodeId, T)> {
        let mut asked = JoinSet::new();
        for node in self.others() {
            let messenger = self.clone();
            asked.spawn(async move {
                let errand = trust::encode(&errand());
                (node, messenger.send(node, ERRAND_PREFIX, errand, limit).await)
            });
        }
        let answers = asked.join_all().await.into_iter();
        let read = |answer: Result<Bytes, CallError>| protocol::read(&answer.ok()?).ok();
        answers.filter_map(|(node, answer)| Some((node, read(answer)?))).collect()
    }

    /// Returns when this node last received anything from the member.
    pub(crate) fn last_heard(&self, node: NodeId) -> Option<Time> {
        let ago = self.peers.last_heard(node.0)?.elapsed();
        let ago = u64::try_from(ago.as_millis()).unwrap_or(u64::MAX);
        Some(Time(self.handles.local.now().0.saturating_sub(ago)))
    }

    fn others(&self) -> impl Iterator<Item = NodeId> {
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
        self.peers.call(node.0, &address, transport::Lane::Forward, request, deadline).await
    }
}

fn failed(node: NodeId, error: &CallError) -> Error {
    match error {
        CallError::Unknown(_) => Error::OutcomeUnknown,
        CallError::NotSent(_) | CallError::Refused(_) => {
            Error::Internal(format!("node {node}: {error}"))
        }
    }
}
