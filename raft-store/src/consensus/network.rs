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
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{AnyError, OptionalSend};
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use transport::{CallError, Channel, NotSent, PeerRejection, Peers, UploadTimeouts};

use crate::config::AddressBook;
use crate::consensus::append_order::AppendPosition;
use crate::consensus::append_window::stream_appends;
use crate::consensus::messages::{
    AppendReply, RaftMessage, SnapshotHeader, SnapshotReply, TransferRejection, VoteReply,
};
use crate::consensus::piggyback;
use crate::consensus::round_trips::RoundTrips;
use crate::consensus::successor::TransferTarget;
use crate::consensus::vote_pause::VotePause;
use crate::disk_budget::{DiskBudget, DiskStatus};
use crate::fencing::durable_state::DurableState;
use crate::fencing::fence::FenceState;
use crate::fencing::invalid_messages::InvalidMessageMonitor;
use crate::fencing::promises::PromiseTracker;
use crate::fencing::validation::check_term;
use crate::metrics::{FENCED_MEMBERS, SNAPSHOT_SENDS};
use crate::snapshots::{RaftSnapshot, SnapshotDirectory, SnapshotFile, processing_time_max};
use crate::state::StateReader;
use crate::storage::codec::{decode, encode};
use crate::storage::files::FileReader;
use crate::storage::files::run_blocking;
use crate::types::{LogId, TypeConfig, Vote};

/// The minimum timeout for an `AppendEntries` RPC that carries entries or goes to a standby.
/// openraft's own timeout is one heartbeat interval, so RPCs to a distant standby or a follower
/// with a slow disk would time out and be resent forever. A dead follower is detected by its broken
/// connection instead.
const APPEND_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// The timeout for a vote, which the voter must write to disk. A late vote still counts in its term.
const VOTE_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) const SNAPSHOT_TIMEOUTS: UploadTimeouts = UploadTimeouts {
    chunk: Duration::from_secs(10),
    // The timeout is long because the receiver verifies and installs the whole snapshot before it
    // responds.
    response: Duration::from_mins(5),
};

#[derive(Clone)]
pub(crate) struct RaftTransport {
    pub(crate) peers: Peers,
    pub(crate) addresses: Arc<dyn AddressBook>,
    pub(crate) snapshots: Arc<SnapshotDirectory>,
    pub(crate) budget: Arc<DiskBudget>,
    pub(crate) promises: Arc<PromiseTracker>,
    pub(crate) durable: DurableState,
    pub(crate) fence_state: Arc<FenceState>,
    pub(crate) invalid_messages: Arc<InvalidMessageMonitor>,
    pub(crate) successor: Arc<TransferTarget>,
    pub(crate) withdrawn: Arc<AtomicBool>,
    /// Entries below this index are no longer replicated. A follower that needs them gets a
    /// snapshot.
    pub(crate) min_send_index: Arc<AtomicU64>,
    /// Set while this node is a leader that cannot reach a quorum. No heartbeats are sent, so that
    /// followers can elect another leader.
    pub(crate) heartbeats_paused: Arc<AtomicBool>,
    pub(crate) state: StateReader,
    pub(crate) round_trips: Arc<RoundTrips>,
    pub(crate) vote_pause: Arc<VotePause>,
    /// How many sequences of overlapping requests this node has started.
    pub(crate) sequences: Arc<AtomicU64>,
}

impl RaftTransport {
    /// Whether the members handle overlapping requests in order. A node that leads before the
    /// migration may have followers of a release that does not.
    pub(crate) fn members_keep_order(&self) -> bool {
        let step = self.state.read(|view| model::view::next_migration_step(view));
        step.is_ok_and(|step| step != Some(model::MigrationStep::SwitchFormat))
    }

    /// Requests a member's disk status. Returns `None` if the call fails.
    pub(crate) async fn request_disk_status(
        &self,
        target: u64,
        time_limit: Duration,
    ) -> Option<DiskStatus> {
        let connection = RaftClient { network: self.clone(), target };
        connection.call(&RaftMessage::Storage, time_limit).await.ok()
    }

    /// Asks a member whether it would vote for this node. Returns `None` if the call fails.
    pub(crate) async fn request_pre_vote(
        &self,
        target: u64,
        request: VoteRequest<TypeConfig>,
        time_limit: Duration,
    ) -> Option<VoteResponse<TypeConfig>> {
        let mut connection = RaftClient { network: self.clone(), target };
        connection.pre_vote(request, RPCOption::new(time_limit)).await.ok()
    }

    /// Whether the connection to a member has ended and its host refuses a new one, which means
    /// that its process is not running.
    pub(crate) async fn refuses_connections(&self, target: u64, time_limit: Duration) -> bool {
        let Some(address) = self.addresses.peer_address(NodeId(target)) else { return false };
        let request = encode(&RaftMessage::Storage);
        let deadline = Instant::now() + time_limit;
        let response = self.peers.call(target, &address, Channel::Raft, request.into(), deadline);
        matches!(response.await, Err(CallError::NotSent(NotSent::Connect { is_refused: true, .. })))
    }
}

pub(crate) struct RaftClient {
    network: RaftTransport,
    target: u64,
}

impl RaftNetworkFactory<TypeConfig> for RaftTransport {
    type Network = RaftClient;

    async fn new_client(&mut self, target: u64, (): &()) -> RaftClient {
        RaftClient { network: self.clone(), target }
    }
}

pub(super) type CallResult<T> = Result<T, RPCError<TypeConfig>>;

/// What the leader must remember of an `AppendEntries` request to handle its response.
#[derive(Clone, Copy)]
pub(super) struct SentAppend {
    vote: Vote,
    previous: Option<LogId>,
    pub(super) last: Option<LogId>,
    committed: Option<LogId>,
    /// The size of the request if it has entries, otherwise 0.
    pub(super) bytes: usize,
    time_limit: Duration,
}

impl RaftClient {
    async fn call<T: DeserializeOwned>(
        &self,
        message: &RaftMessage,
        time_limit: Duration,
    ) -> CallResult<T> {
        // A node that is fenced because it may have lost data sends no Raft RPCs, except to
        // transfer its leadership away.
        if !matches!(message, RaftMessage::TransferLeader(_)) {
            self.check_not_fenced()?;
        }
        self.call_encoded(encode(message).into(), time_limit).await
    }

    async fn call_encoded<T: DeserializeOwned>(
        &self,
        request: Bytes,
        time_limit: Duration,
    ) -> CallResult<T> {
        let deadline = Instant::now() + time_limit;
        let address = self.address()?;
        let called =
            self.network.peers.call(self.target, &address, Channel::Raft, request, deadline);
        let response = called.await.map_err(|error| {
            if matches!(error, CallError::Rejected(PeerRejection::StorageFull)) {
                self.network.budget.voters().report_full(self.target);
            }
            rpc_error(&error)
        })?;
        // An undecodable response means that the peer runs another version. `Unreachable` makes
        // openraft back off before retrying.
        decode(&response).map_err(|error| RPCError::Unreachable(Unreachable::new(&error)))
    }

    /// The member's round trip, if requests to it may overlap.
    pub(super) fn round_trip_for_pipelining(&self) -> Option<Duration> {
        let round_trip = self.network.round_trips.of_distant(self.target);
        round_trip.filter(|_| self.network.members_keep_order())
    }

    pub(super) fn new_sequence(&self) -> AppendPosition {
        AppendPosition {
            sequence: self.network.sequences.fetch_add(1, Ordering::Relaxed),
            offset: 0,
        }
    }

    /// Checks that an `AppendEntries` request may be sent, and encodes it.
    pub(super) async fn prepare_append(
        &self,
        mut request: AppendEntriesRequest<TypeConfig>,
        position: Option<AppendPosition>,
        time_limit: Duration,
    ) -> CallResult<(SentAppend, Bytes)> {
        if request.entries.is_empty() && self.network.heartbeats_paused.load(Ordering::Relaxed) {
            let description =
                AnyError::error("heartbeats are paused because this leader cannot reach a quorum");
            return Err(Unreachable::new(&description).into());
        }
        self.check_not_blocked(time_limit).await?;
        let min_index = self.network.min_send_index.load(Ordering::Relaxed);
        if request.entries.last().is_some_and(|last| last.log_id.index() < min_index) {
            // This follower still needs entries that are about to be purged. Fail the RPC, so that
            // openraft restarts replication to it and sends a snapshot instead.
            tracing::warn!(
                node = self.target,
                "a member replicates too slowly: sending a snapshot instead"
            );
            let description = AnyError::error("these entries are about to be purged");
            return Err(NetworkError::new(&description).into());
        }
        let is_standby = || self.network.addresses.is_standby(NodeId(self.target));
        let time_limit = if request.entries.is_empty() && position.is_none() && !is_standby() {
            time_limit
        } else {
            // A request that overlaps another may wait for that one's sync before its own.
            let syncs = if position.is_some_and(|position| position.offset > 0) { 2 } else { 1 };
            let sync_time = self.network.round_trips.sync_time(self.target);
            (time_limit.max(APPEND_TIMEOUT_MIN) + 3 * sync_time) * syncs
        };
        // Cap the commit index at this node's durable index, because followers take it as proof
        // that this node has those entries on disk.
        request.leader_commit = self.network.durable.durable_up_to(request.leader_commit);
        let has_entries = !request.entries.is_empty();
        let sent = SentAppend {
            vote: request.vote,
            previous: request.prev_log_id,
            last: request.last_log_id(),
            committed: request.leader_commit,
            bytes: 0,
            time_limit,
        };
        let message = encode(&match position {
            Some(position) => RaftMessage::OrderedAppend(position, request.into()),
            None => RaftMessage::Append(request.into()),
        });
        let bytes = if has_entries { message.len() } else { 0 };
        Ok((SentAppend { bytes, ..sent }, message.into()))
    }

    pub(super) async fn send_append(
        &self,
        sent: &SentAppend,
        message: Bytes,
    ) -> CallResult<AppendReply> {
        self.check_not_fenced()?;
        let started = Instant::now();
        let reply = self.call_encoded(message, sent.time_limit).await;
        let time = started.elapsed();
        let round_trips = &self.network.round_trips;
        if sent.bytes > 0 && (reply.is_ok() || time >= sent.time_limit) {
            round_trips.record_append(self.target, time);
        } else if reply.is_ok() {
            round_trips.record(self.target, time);
        }
        reply
    }

    /// Records what the member has promised. Responses must come in the order of their requests.
    pub(super) fn finish_append(
        &self,
        sent: &SentAppend,
        reply: AppendReply,
    ) -> CallResult<AppendResult<TypeConfig>> {
        let SentAppend { vote, previous, last, committed, .. } = *sent;
        let response = reply.into_result(previous, last).ok_or_else(|| {
            Unreachable::new(&AnyError::error("the follower's response does not fit the request"))
        })?;
        let promises = &self.network.promises;
        let node = NodeId(self.target);
        match &response {
            Ok(matched) => promises.record_ack(node, &vote, *matched, committed),
            Err(AppendError::Conflict { log_id, .. })
                if !promises.may_lack(node, &vote, log_id) =>
            {
                promises.block(node);
                FENCED_MEMBERS.inc();
                tracing::error!(
                    %node,
                    name = self.network.addresses.label(node).name,
                    index = log_id.index(),
                    "a member lacks an entry that it had acknowledged: ignoring its responses"
                );
                return Err(self.lost_entries());
            }
            Err(AppendError::Conflict { .. }) => {}
            Err(AppendError::HigherVote(peer_vote)) => self.validate_term(peer_vote, &vote)?,
        }
        Ok(response)
    }

    /// Fails if the target is blocked because it has lost log entries that it acknowledged.
    ///
    /// No Raft traffic is exchanged with a blocked member, because openraft assumes that a follower
    /// never reports a conflict below its match index (it would retry forever, or fail an
    /// assertion). Its earlier acknowledgements still count, like those of a dead member. The
    /// member is told what it lacks, and fences itself until it has recovered those entries.
    async fn check_not_blocked(&self, time_limit: Duration) -> CallResult<()> {
        let promises = &self.network.promises;
        let node = NodeId(self.target);
        if !promises.is_blocked(node) {
            return Ok(());
        }
        if self.call::<bool>(&RaftMessage::CheckPromises(promises.get(node)), time_limit).await? {
            promises.unblock_and_reset(node);
            return Ok(());
        }
        Err(self.lost_entries())
    }

    /// Rejects a response with an implausibly high term, because Raft adopts terms from responses
    /// as well as from requests.
    fn validate_term(&self, peer_vote: &Vote, own_vote: &Vote) -> CallResult<()> {
        check_term(peer_vote, own_vote.leader_id().term).map_err(|reason| {
            self.network.invalid_messages.record(NodeId(self.target), reason);
            Unreachable::new(&reason).into()
        })
    }

    fn lost_entries(&self) -> RPCError<TypeConfig> {
        let target = self.network.addresses.label(NodeId(self.target));
        let description = format!("{target} lacks entries that it had acknowledged");
        RPCError::Unreachable(Unreachable::new(&AnyError::error(description)))
    }

    /// Fails if this node is fenced because it may have lost votes or log entries. It must then act
    /// neither as candidate nor as leader, because both count themselves towards a quorum.
    fn check_not_fenced(&self) -> CallResult<()> {
        if self.network.fence_state.is_fenced() {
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
            let description = format!("the address of node {} is unknown", self.target);
            Unreachable::new(&AnyError::error(description))
        })
    }
}

impl RaftNetworkV2<TypeConfig> for RaftClient {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> CallResult<AppendResult<TypeConfig>> {
        let (sent, message) = self.prepare_append(request, None, option.hard_ttl()).await?;
        self.finish_append(&sent, self.send_append(&sent, message).await?)
    }

    fn stream_append<S>(
        &mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'_, CallResult<BoxStream<'_, CallResult<AppendResult<TypeConfig>>>>>
    where
        S: futures_util::Stream<Item = AppendEntriesRequest<TypeConfig>>
            + OptionalSend
            + Unpin
            + 'static,
    {
        let requests = Box::pin(piggyback::coalesce_commits(input));
        let responses: BoxStream<'_, _> =
            Box::pin(stream_appends(self, requests, option.hard_ttl()));
        Box::pin(std::future::ready(Ok(responses)))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> CallResult<VoteResponse<TypeConfig>> {
        let node = NodeId(self.target);
        let own_vote = request.vote;
        self.check_not_blocked(option.hard_ttl()).await?;
        let response: VoteReply =
            self.call(&RaftMessage::Vote(request.into()), VOTE_TIMEOUT).await?;
        self.validate_term(&response.vote, &own_vote)?;
        // Whether or not the vote was granted, the response carries the vote that the peer has
        // persisted.
        self.network.promises.record_vote(node, &response.vote);
        Ok(response.into())
    }

    // Must be implemented: openraft's default grants every pre-vote.
    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> CallResult<VoteResponse<TypeConfig>> {
        if self.network.vote_pause.is_active() {
            return Err(Unreachable::new(&AnyError::error("this node has just voted")).into());
        }
        self.check_not_blocked(option.hard_ttl()).await?;
        let own_vote = request.vote;
        let response: VoteReply =
            self.call(&RaftMessage::PreVote(request.into()), option.hard_ttl()).await?;
        self.validate_term(&response.vote, &own_vote)?;
        Ok(response.into())
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: RaftSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        self.check_not_fenced()?;
        if !self.network.state.0.divergence().may_send_snapshots() {
            return Err(Unreachable::new(&AnyError::error("this node's state may be wrong")).into());
        }
        self.check_not_blocked(SNAPSHOT_TIMEOUTS.chunk).await?;
        let address = self.address()?;
        let last = snapshot.meta.last_log_id;
        // Keep this handle until the upload ends. Otherwise snapshot cleanup may truncate the file
        // while it is being sent.
        let source = snapshot.snapshot;
        let snapshots = Arc::clone(&self.network.snapshots);
        let path = source.path.clone();
        let file = run_blocking(move || FileReader::new(snapshots.disk().open(&path)?)).await;
        let file = file.map_err(|error| StreamingError::Unreachable(Unreachable::new(&error)))?;
        let header = Bytes::from(encode(&SnapshotHeader { vote, meta: snapshot.meta }));
        let response = SNAPSHOT_TIMEOUTS.response + processing_time_max(source.bytes);
        let timeouts = UploadTimeouts { response, ..SNAPSHOT_TIMEOUTS };
        let sent = self.network.peers.send(self.target, &address, header, chunks(file), timeouts);
        let sent = tokio::select! {
            closed = cancel => Err(closed.into()),
            response = sent => {
                let response = response.map_err(|error| rpc_error(&error))?;
                SNAPSHOT_SENDS.inc();
                let response: SnapshotReply = decode(&response)
                    .map_err(|error| StreamingError::Unreachable(Unreachable::new(&error)))?;
                self.validate_term(&response.vote, &vote)?;
                if response.vote.leader_id() == vote.leader_id() {
                    self.network.promises.record_committed(NodeId(self.target), last);
                }
                Ok(SnapshotResponse::new(response.vote))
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
        self.network.successor.record(&request);
        let message = RaftMessage::TransferLeader(request.into());
        let response: Result<(), TransferRejection> =
            self.call(&message, option.hard_ttl()).await?;
        Ok(response.map_err(Into::into))
    }
}

fn chunks(file: FileReader) -> impl futures_util::Stream<Item = io::Result<Bytes>> + Send {
    futures_util::stream::unfold(Some(file), |file| async move {
        let mut file = file?;
        match run_blocking(move || file.read_chunk().map(|chunk| (chunk, file))).await {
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
        CallError::NotSent(_) | CallError::Rejected(_) => {
            RPCError::Unreachable(Unreachable::new(error))
        }
        CallError::Unknown(_) => RPCError::Network(NetworkError::new(error)),
    }
}
