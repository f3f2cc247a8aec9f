//! Sends this replica's Raft RPCs to other members over [`transport`].
//!
//! openraft decides what to send and when to retry. The `handler` module is the receiving side.

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use model_types::NodeId;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendResult,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{AnyError, OptionalSend};
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use transport::{CallError, Lane, Pace, Peers, Refusal};

use crate::config::Addresses;
use crate::consensus::messages::{Message, SnapshotHeader};
use crate::consensus::piggyback;
use crate::consensus::successor::Successor;
use crate::disk_budget::{DiskBudget, Storage};
use crate::fencing::durable_state::DurableState;
use crate::fencing::fence::Doubts;
use crate::fencing::invalid_messages::Disbelief;
use crate::fencing::promises::Promises;
use crate::fencing::validation::check_term;
use crate::metrics::{FENCED_MEMBERS, SNAPSHOT_SENDS};
use crate::snapshots::{Built, SnapshotDirectory, SnapshotFile};
use crate::storage::codec::{decode, encode};
use crate::storage::files::Stream;
use crate::storage::files::in_background;
use crate::types::{TypeConfig, Vote};

/// The minimum timeout for an `AppendEntries` RPC that carries entries. openraft allows only one
/// heartbeat interval, so a follower with a slow disk would be sent the same entries forever. A
/// dead follower is detected by its broken connection instead.
const APPEND_TIMEOUT_MIN: Duration = Duration::from_secs(1);

pub(crate) const PACE: Pace = Pace {
    chunk: Duration::from_secs(10),
    // The timeout is long because the receiver verifies and installs the whole snapshot before it
    // responds.
    answer: Duration::from_mins(5),
};

#[derive(Clone)]
pub(crate) struct Network {
    pub(crate) peers: Peers,
    pub(crate) addresses: Arc<dyn Addresses>,
    pub(crate) snapshots: Arc<SnapshotDirectory>,
    pub(crate) budget: Arc<DiskBudget>,
    pub(crate) promises: Arc<Promises>,
    pub(crate) durable: DurableState,
    pub(crate) doubts: Arc<Doubts>,
    pub(crate) disbelief: Arc<Disbelief>,
    pub(crate) successor: Arc<Successor>,
    pub(crate) withdrawn: Arc<AtomicBool>,
    /// Entries below this index are no longer replicated. A follower that needs them gets a
    /// snapshot.
    pub(crate) cut_below: Arc<AtomicU64>,
    /// Set while this node is a leader that cannot reach a quorum. No heartbeats are sent, so that
    /// followers can elect another leader.
    pub(crate) silent: Arc<AtomicBool>,
}

impl Network {
    /// Requests a member's disk status. Returns `None` if the call fails or the member's release
    /// does not support it.
    pub(crate) async fn ask_storage(&self, target: u64, within: Duration) -> Option<Storage> {
        let connection = Connection { network: self.clone(), target };
        connection.call(&Message::Storage, within).await.ok()
    }
}

pub(crate) struct Connection {
    network: Network,
    target: u64,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, (): &()) -> Connection {
        Connection { network: self.clone(), target }
    }
}

type CallResult<T> = Result<T, RPCError<TypeConfig>>;

impl Connection {
    async fn call<T: DeserializeOwned>(
        &self,
        message: &Message,
        within: Duration,
    ) -> CallResult<T> {
        // A fenced node sends no Raft RPCs, except to transfer its leadership away.
        if !matches!(message, Message::TransferLeader(_)) {
            self.check_undoubted()?;
        }
        let deadline = Instant::now() + within;
        let address = self.address()?;
        let request = Bytes::from(encode(message));
        let called = self.network.peers.call(self.target, &address, Lane::Raft, request, deadline);
        let answer = called.await.map_err(|error| {
            if matches!(error, CallError::Refused(Refusal::StorageFull)) {
                self.network.budget.voters().report_full(self.target);
            }
            rpc_error(&error)
        })?;
        // An undecodable response means that the peer runs another version. `Unreachable` makes
        // openraft back off before retrying.
        decode(&answer).map_err(|error| RPCError::Unreachable(Unreachable::new(&error)))
    }

    /// Fails if the target is blocked because it has lost log entries that it acknowledged.
    ///
    /// No Raft traffic is exchanged with a blocked member, because openraft assumes that a follower
    /// never reports a conflict below its match index (it would retry forever, or fail an
    /// assertion). Its earlier acknowledgements still count, like those of a dead member. The
    /// member is told what it lacks, and fences itself until it has recovered those entries.
    async fn check_fence(&self, within: Duration) -> CallResult<()> {
        let (promises, node) = (&self.network.promises, NodeId(self.target));
        if !promises.is_fenced(node) {
            return Ok(());
        }
        if self.call::<bool>(&Message::Remind(promises.of(node)), within).await? {
            promises.acquit(node);
            return Ok(());
        }
        Err(self.lost_entries())
    }

    /// Rejects a response with an implausibly high term, because Raft adopts terms from responses
    /// as well as from requests.
    fn believe(&self, told: &Vote, own: &Vote) -> CallResult<()> {
        check_term(told, own.leader_id().term).map_err(|why| {
            self.network.disbelief.record(NodeId(self.target), why);
            Unreachable::new(&why).into()
        })
    }

    fn lost_entries(&self) -> RPCError<TypeConfig> {
        let what = format!("node {} lacks entries that it had acknowledged", self.target);
        RPCError::Unreachable(Unreachable::new(&AnyError::error(what)))
    }

    /// Fails if this node is fenced. It must then act neither as candidate nor as leader, because
    /// both count themselves towards a quorum.
    fn check_undoubted(&self) -> CallResult<()> {
        if self.network.doubts.is_open() {
            return Err(Unreachable::new(&AnyError::error("this node is fenced")).into());
        }
        Ok(())
    }

    fn address(&self) -> Result<String, Unreachable<TypeConfig>> {
        if self.network.withdrawn.load(Ordering::Relaxed) {
            return Err(Unreachable::new(&AnyError::error("this node has withdrawn from Raft")));
        }
        let address = self.network.addresses.peer_address(NodeId(self.target));
        address.ok_or_else(|| {
            let what = format!("the address of node {} is unknown", self.target);
            Unreachable::new(&AnyError::error(what))
        })
    }
}

impl RaftNetworkV2<TypeConfig> for Connection {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        mut request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> CallResult<AppendEntriesResponse<TypeConfig>> {
        if request.entries.is_empty() && self.network.silent.load(Ordering::Relaxed) {
            let what =
                AnyError::error("heartbeats are paused because this leader cannot reach a quorum");
            return Err(Unreachable::new(&what).into());
        }
        self.check_fence(option.hard_ttl()).await?;
        let cut_below = self.network.cut_below.load(Ordering::Relaxed);
        if request.entries.last().is_some_and(|last| last.log_id.index() < cut_below) {
            // The error makes openraft replan. It then sends a snapshot instead of entries that are
            // due to be purged.
            tracing::warn!(
                node = self.target,
                "a member replicates too slowly: sending a snapshot instead"
            );
            let what = AnyError::error("these entries are about to be purged");
            return Err(NetworkError::new(&what).into());
        }
        let within = if request.entries.is_empty() {
            option.hard_ttl()
        } else {
            option.hard_ttl().max(APPEND_TIMEOUT_MIN)
        };
        // Cap the commit index at this node's durable index, because followers take it as proof
        // that this node has those entries on disk.
        request.leader_commit = self.network.durable.durable_up_to(request.leader_commit);
        let (vote, before, committed) = (request.vote, request.prev_log_id, request.leader_commit);
        let last = request.entries.last().map(|entry| entry.log_id).or(before);
        let answer = self.call(&Message::Append(request), within).await?;
        let (promises, node) = (&self.network.promises, NodeId(self.target));
        match (&answer, before) {
            (AppendEntriesResponse::Success, _) => promises.accepted(node, &vote, last, committed),
            (AppendEntriesResponse::PartialSuccess(taken), _)
                if !(before..=last).contains(taken) =>
            {
                let what = AnyError::error("the follower acknowledged entries that were not sent");
                return Err(Unreachable::new(&what).into());
            }
            (AppendEntriesResponse::PartialSuccess(last), _) => {
                promises.accepted(node, &vote, *last, committed);
            }
            (AppendEntriesResponse::Conflict, Some(before))
                if !promises.may_lack(node, &vote, &before) =>
            {
                promises.fence(node);
                FENCED_MEMBERS.inc();
                tracing::error!(
                    %node,
                    index = before.index(),
                    "a member lacks an entry that it had acknowledged: ignoring its responses"
                );
                return Err(self.lost_entries());
            }
            (AppendEntriesResponse::HigherVote(told), _) => self.believe(told, &vote)?,
            (AppendEntriesResponse::Conflict, _) => {}
        }
        Ok(answer)
    }

    fn stream_append<S>(
        &mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'_, CallResult<BoxStream<'_, CallResult<StreamAppendResult<TypeConfig>>>>>
    where
        S: futures_util::Stream<Item = AppendEntriesRequest<TypeConfig>>
            + OptionalSend
            + Unpin
            + 'static,
    {
        stream_append_sequential(self, Box::pin(piggyback::commits(input)), option)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> CallResult<VoteResponse<TypeConfig>> {
        let (node, own) = (NodeId(self.target), request.vote);
        self.check_fence(option.hard_ttl()).await?;
        let answer: VoteResponse<_> = self.call(&Message::Vote(request), option.hard_ttl()).await?;
        self.believe(&answer.vote, &own)?;
        // Whether or not the vote was granted, the response carries the vote that the peer has
        // persisted.
        self.network.promises.voted(node, &answer.vote);
        Ok(answer)
    }

    // Must be implemented: openraft's default grants every pre-vote.
    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> CallResult<VoteResponse<TypeConfig>> {
        self.check_fence(option.hard_ttl()).await?;
        let own = request.vote;
        let answer: VoteResponse<_> =
            self.call(&Message::PreVote(request), option.hard_ttl()).await?;
        self.believe(&answer.vote, &own)?;
        Ok(answer)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Built,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        self.check_undoubted()?;
        self.check_fence(PACE.chunk).await?;
        let address = self.address()?;
        let last = snapshot.meta.last_log_id;
        // Keep this handle until the upload ends. Otherwise snapshot cleanup may truncate the file
        // while it is being sent.
        let source = snapshot.snapshot;
        let (snapshots, path) = (Arc::clone(&self.network.snapshots), source.path.clone());
        let file = in_background(move || Stream::over(snapshots.disk().open(&path)?)).await;
        let file = file.map_err(|error| StreamingError::Unreachable(Unreachable::new(&error)))?;
        let header = Bytes::from(encode(&SnapshotHeader { vote, meta: snapshot.meta }));
        let sent = self.network.peers.send(self.target, &address, header, chunks(file), PACE);
        let sent = tokio::select! {
            closed = cancel => Err(closed.into()),
            answer = sent => {
                let answer = answer.map_err(|error| rpc_error(&error))?;
                SNAPSHOT_SENDS.inc();
                let answer: SnapshotResponse<TypeConfig> = decode(&answer)
                    .map_err(|error| StreamingError::Unreachable(Unreachable::new(&error)))?;
                self.believe(&answer.vote, &vote)?;
                if answer.vote.leader_id() == vote.leader_id() {
                    self.network.promises.holds(NodeId(self.target), last);
                }
                Ok(answer)
            }
        };
        drop(source);
        sent
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> CallResult<TransferLeaderResponse<TypeConfig>> {
        self.network.successor.name(&request);
        self.call(&Message::TransferLeader(request), option.hard_ttl()).await
    }
}

fn chunks(file: Stream) -> impl futures_util::Stream<Item = io::Result<Bytes>> + Send {
    futures_util::stream::unfold(Some(file), |file| async move {
        let mut file = file?;
        match in_background(move || file.piece().map(|chunk| (chunk, file))).await {
            Ok((chunk, _)) if chunk.is_empty() => None,
            Ok((chunk, file)) => Some((Ok(chunk.into()), Some(file))),
            Err(error) => Some((Err(error), None)),
        }
    })
}

/// Converts a transport error for openraft, which backs off after `Unreachable` but retries
/// immediately after `Network`.
fn rpc_error(error: &CallError) -> RPCError<TypeConfig> {
    match error {
        CallError::NotSent(_) | CallError::Refused(_) => {
            RPCError::Unreachable(Unreachable::new(error))
        }
        CallError::Unknown(_) => RPCError::Network(NetworkError::new(error)),
    }
}
