//! Handles incoming RPCs from other members. The `network` module is the sending side.
//!
//! Before Raft starts, only the queries that other members need for their own startup are served.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use model_types::NodeId;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::Fatal;
use openraft::raft::{TransferLeaderRequest, VoteRequest};
use serde::Serialize;
use tokio::sync::{Mutex, watch};
use transport::{BoxFuture, Channel, PeerCaller, PeerRejection, Service, UploadBody};

use crate::consensus::append_order::{AppendOrder, AppendPosition};
use crate::consensus::leader_contact::LeaderContact;
use crate::consensus::messages::{
    AppendReply, AppendRpc, LeaderConfirmation, RaftMessage, SnapshotHeader, SnapshotOffer,
    SnapshotPart, SnapshotReply, TransferRejection, VoteReply,
};
use crate::consensus::raft::{Raft, read_index, term};
use crate::consensus::readiness::Readiness;
use crate::consensus::successor::TransferTarget;
use crate::disk_budget::DiskBudget;
use crate::fatal::FatalSignal;
use crate::fencing::fence::{FenceState, PromiseCheck};
use crate::fencing::invalid_messages::InvalidMessageMonitor;
use crate::fencing::promises::{PeerPromises, PromiseTracker};
use crate::fencing::validation::{
    InvalidMessage, check_append, check_candidate, check_leader, check_snapshot,
};
use crate::snapshots::{RaftSnapshot, SnapshotDirectory, SnapshotFile};
use crate::state::StateReader;
use crate::storage::codec::{decode, encode};
use crate::storage::files::{FileWriter, run_blocking};
use crate::types::{TypeConfig, Vote, index_of};

/// The maximum snapshot bytes per response. It is far below the frame size limit, so that other
/// responses on the connection are not delayed.
const PART_BYTES: u64 = 1 << 20;
/// How long to wait for a quorum to confirm that this node is the leader.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(1);

/// Handles RPCs on the `Raft` and `Snapshot` channels and rejects all others. To serve more
/// channels, wrap it in another [`Service`].
#[derive(Clone)]
pub struct RaftHandler {
    pub(crate) raft: Arc<OnceLock<Raft>>,
    pub(crate) snapshots: Arc<SnapshotDirectory>,
    pub(crate) budget: Arc<DiskBudget>,
    pub(crate) append_order: Arc<AppendOrder>,
    pub(crate) uploads: Arc<SnapshotUploads>,
    pub(crate) promises: Arc<PromiseTracker>,
    pub(crate) fence_state: Arc<FenceState>,
    pub(crate) invalid_messages: Arc<InvalidMessageMonitor>,
    pub(crate) successor: Arc<TransferTarget>,
    pub(crate) state: StateReader,
    pub(crate) readiness: Arc<Readiness>,
    pub(crate) contact: Arc<LeaderContact>,
    pub(crate) fatal: FatalSignal,
    /// Set once this replica has stopped participating in Raft. Its RPCs are then rejected.
    pub(crate) withdrawn: Arc<AtomicBool>,
}

/// Limits incoming snapshots to one at a time, to bound disk usage. A new upload cancels the
/// previous one, whose sender has either given up or lost leadership.
#[derive(Debug, Default)]
pub(crate) struct SnapshotUploads {
    newest: watch::Sender<u64>,
    lock: Arc<Mutex<()>>,
}

/// A snapshot that is being received. Dropping this removes the file, unless it was renamed when
/// the snapshot was installed.
struct TemporaryFile {
    snapshots: Arc<SnapshotDirectory>,
    path: PathBuf,
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        let _ = self.snapshots.disk().remove(&self.path);
    }
}

impl std::fmt::Debug for RaftHandler {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("RaftHandler")
    }
}

impl Service for RaftHandler {
    fn call(
        &self,
        from: PeerCaller,
        channel: Channel,
        request: Bytes,
    ) -> BoxFuture<'_, Result<Bytes, PeerRejection>> {
        Box::pin(async move {
            let (PeerCaller::Member(from), Channel::Raft) = (from, channel) else {
                return Err(PeerRejection::Denied(
                    "this request is not allowed on this channel".into(),
                ));
            };
            self.handle_rpc(NodeId(from), request).await
        })
    }

    fn receive(
        &self,
        from: transport::NodeId,
        header: Bytes,
        body: UploadBody,
    ) -> BoxFuture<'_, Result<Bytes, PeerRejection>> {
        Box::pin(self.receive_snapshot(NodeId(from), header, body))
    }
}

impl RaftHandler {
    /// Handles one RPC on the `Raft` channel.
    async fn handle_rpc(&self, from: NodeId, request: Bytes) -> Result<Bytes, PeerRejection> {
        if self.withdrawn.load(Ordering::Relaxed) {
            return Err(PeerRejection::Unavailable("the node has withdrawn from Raft".into()));
        }
        let message: RaftMessage = decode(&request).map_err(|error| invalid(&error))?;
        match message {
            RaftMessage::Append(rpc) => self.append(from, rpc, None, request.len()).await,
            RaftMessage::OrderedAppend(position, rpc) => {
                self.append(from, rpc, Some(position), request.len()).await
            }
            RaftMessage::Vote(rpc) => {
                let mut request = VoteRequest::new(rpc.vote, rpc.last_log_id);
                self.check_candidate(from, &request)?;
                self.promises.record_vote(from, &request.vote);
                if rpc.leadership_transfer {
                    request.leadership_transfer_from = self.successor.announced_by(&rpc.vote).await;
                }
                let response = self.withhold_if_fenced(self.raft()?.vote(request)).await?;
                encode_response(response.map(VoteReply::from))
            }
            RaftMessage::PreVote(rpc) => {
                let request = VoteRequest::new(rpc.vote, rpc.last_log_id);
                self.check_candidate(from, &request)?;
                encode_response(self.raft()?.pre_vote(request).await.map(VoteReply::from))
            }
            RaftMessage::TransferLeader(rpc) => {
                let request = TransferLeaderRequest::from(rpc);
                self.check_sender(from, request.from_leader())?;
                self.validate(from, |own_term| check_leader(request.from_leader(), own_term))?;
                self.check_not_fenced()?;
                if self.raft()?.metrics().borrow_watched().vote == *request.from_leader() {
                    self.successor.record(&request);
                }
                let response = self.raft()?.handle_transfer_leader(request).await;
                encode_response(response.map(|result| result.map_err(TransferRejection::from)))
            }
            RaftMessage::LeaderConfirmation => Ok(encode(&self.confirm_leadership().await?).into()),
            RaftMessage::Storage => Ok(encode(&self.budget.storage()).into()),
            RaftMessage::Promised => {
                // If the peer was being ignored for having lost log entries, stop ignoring it. This
                // response lists its past votes and acknowledgements, and the peer will stop voting
                // by itself if its disk lacks any of them.
                self.promises.unblock(from);
                Ok(encode(&self.promises.get(from)).into())
            }
            RaftMessage::CheckPromises(promised) => {
                Ok(encode(&self.holds_promised(from, &promised)).into())
            }
            RaftMessage::SnapshotOffer => Ok(encode(&self.offer().await).into()),
            RaftMessage::SnapshotPart(part) => {
                let snapshots = Arc::clone(&self.snapshots);
                let read = run_blocking(move || read_part(&snapshots, part)).await;
                read.map_err(|error| unavailable(&error))
            }
        }
    }

    /// Handles an `AppendEntries` request of `bytes` bytes.
    async fn append(
        &self,
        from: NodeId,
        rpc: AppendRpc,
        position: Option<AppendPosition>,
        bytes: usize,
    ) -> Result<Bytes, PeerRejection> {
        let append = rpc.into_request().map_err(|error| invalid(&error))?;
        self.check_sender(from, &append.vote)?;
        self.validate(from, |own_term| check_append(&append, own_term))?;
        let turn = match position {
            Some(position) => {
                let leader_term = append.vote.leader_id().term;
                let turn = self.append_order.wait_for_turn(from, leader_term, position).await;
                Some(turn.ok_or_else(|| {
                    PeerRejection::Unavailable("the previous request has not arrived".into())
                })?)
            }
            None => None,
        };
        let committed = index_of(append.leader_commit.as_ref());
        self.contact.record_message(from, append.vote.leader_id().term, committed);
        self.promises.record_vote(from, &append.vote);
        self.promises.record_committed(from, append.leader_commit);
        self.readiness.record_commit(committed);
        // Heartbeats pass even when the disk is full: refusing them would cause an election.
        if !append.entries.is_empty() && !self.budget.admit_entries(bytes as u64) {
            return Err(PeerRejection::StorageFull);
        }
        let last = append.last_log_id();
        let raft = self.raft()?;
        let appending = async {
            let Some(turn) = turn else { return raft.append_entries(append).await };
            let responses = pin!(raft.stream_append(turn.yield_then_end(append)));
            Ok(responses.into_future().await.0.unwrap_or(Err(Fatal::Stopped))?)
        };
        let response = self.withhold_if_fenced(appending).await?;
        encode_response(response.map(|result| AppendReply::new(&result, last)))
    }

    /// Describes this node's newest snapshot to a peer that needs one to rebuild its state. If
    /// entries were applied since that snapshot, also starts building a new one, in case the peer
    /// finds this one too old and asks again.
    async fn offer(&self) -> Option<SnapshotOffer> {
        if !self.state.0.divergence().may_send_snapshots() {
            return None;
        }
        let newest = self.snapshots.newest();
        let last_index = newest.as_ref().map_or(0, SnapshotFile::index);
        if let Some(raft) = self.raft.get() {
            let applied = index_of(raft.metrics().borrow_watched().last_applied.as_ref());
            if applied > last_index {
                // Ignore the error: triggering a snapshot fails only while Raft is shutting down.
                let _ = raft.trigger().snapshot().await;
            }
        }
        newest.map(|file| SnapshotOffer { meta: file.meta, bytes: file.bytes })
    }

    async fn confirm_leadership(&self) -> Result<LeaderConfirmation, PeerRejection> {
        let raft = self.raft()?;
        let vote = raft.metrics().borrow_watched().vote;
        let confirmed = raft.ensure_linearizable(read_index(QUORUM_TIMEOUT)).await;
        let last = raft.data_metrics().borrow_watched().last_log;
        let metrics = raft.metrics().borrow_watched().clone();
        let last = last.filter(|_| confirmed.is_ok() && metrics.vote == vote);
        let last =
            last.ok_or_else(|| PeerRejection::Unavailable("the node is not the leader".into()))?;
        Ok(LeaderConfirmation {
            vote,
            last,
            voters: metrics.membership_config.voter_ids().map(NodeId).collect(),
        })
    }

    /// Whether this node's disk still has the votes and acknowledged log entries that peer `from`
    /// remembers receiving from it. If not, this node is fenced: it stops voting and acknowledging
    /// entries.
    fn holds_promised(&self, from: NodeId, promised: &PeerPromises) -> bool {
        let check = self.fence_state.check_report(from, promised);
        check.map_err(|error| self.fatal.raise(error.to_string())) == Ok(PromiseCheck::Passed)
    }

    /// Runs a Raft call but withholds its response if this node is fenced because it may have lost
    /// data. A fenced node stores the leader's entries without acknowledging them.
    async fn withhold_if_fenced<T>(
        &self,
        call: impl Future<Output = T>,
    ) -> Result<T, PeerRejection> {
        let before = self.check_not_fenced();
        let response = call.await;
        before.and(self.check_not_fenced()).map(|()| response)
    }

    fn check_not_fenced(&self) -> Result<(), PeerRejection> {
        if self.fence_state.is_fenced() {
            return Err(PeerRejection::Unavailable(
                "the node is fenced because it may have lost a vote or a log entry".into(),
            ));
        }
        Ok(())
    }

    fn check_candidate(
        &self,
        from: NodeId,
        request: &VoteRequest<TypeConfig>,
    ) -> Result<(), PeerRejection> {
        self.check_sender(from, &request.vote)?;
        self.validate(from, |own_term| check_candidate(request, own_term))?;
        self.check_not_fenced()
    }

    /// Validates a message by calling `check` with this node's term, and records any failure.
    fn validate(
        &self,
        from: NodeId,
        check: impl FnOnce(u64) -> Result<(), InvalidMessage>,
    ) -> Result<(), PeerRejection> {
        check(term(self.raft()?)).map_err(|reason| {
            self.invalid_messages.record(from, reason);
            PeerRejection::Denied(reason.to_string())
        })
    }

    fn raft(&self) -> Result<&Raft, PeerRejection> {
        self.raft.get().ok_or_else(|| PeerRejection::Unavailable("the replica is starting".into()))
    }

    /// Checks that the vote in a message belongs to the authenticated sender, and that the sender
    /// is not blocked for having lost log entries.
    fn check_sender(&self, from: NodeId, vote: &Vote) -> Result<(), PeerRejection> {
        let claimed = vote.leader_id().voted_for;
        if from.0 != claimed {
            return Err(PeerRejection::Denied(format!("node {from} claims to be node {claimed}")));
        }
        if self.promises.is_blocked(from) {
            return Err(PeerRejection::Denied(
                "the sender lacks log entries that it had acknowledged".into(),
            ));
        }
        Ok(())
    }

    /// Receives a snapshot into a temporary file, verifies it and installs it.
    async fn receive_snapshot(
        &self,
        from: NodeId,
        header: Bytes,
        mut body: UploadBody,
    ) -> Result<Bytes, PeerRejection> {
        let header: SnapshotHeader = decode(&header).map_err(|error| invalid(&error))?;
        self.check_sender(from, &header.vote)?;
        self.validate(from, |own_term| check_snapshot(&header.vote, &header.meta, own_term))?;
        // A fenced node (one that may have lost data) rejects pushed snapshots. It cannot
        // acknowledge them, so the leader would resend forever. It downloads a snapshot itself
        // instead.
        self.check_not_fenced()?;
        let mut newest = self.uploads.newest.subscribe();
        let mut upload_id = 0;
        self.uploads.newest.send_modify(|number| {
            *number += 1;
            upload_id = *number;
        });
        let superseded = async {
            // Wait until a newer snapshot upload supersedes this one. The wait cannot fail, because
            // this handler keeps the watch channel's sender alive.
            let _ = newest.wait_for(|number| *number != upload_id).await;
        };
        let receiving = async {
            let guard = Arc::clone(&self.uploads.lock).lock_owned().await;
            let snapshots = Arc::clone(&self.snapshots);
            let path = snapshots.temporary_path();
            let file = self.write(TemporaryFile { snapshots, path }, &mut body).await?;
            Ok::<_, PeerRejection>((guard, file))
        };
        let (guard, file) = tokio::select! {
            () = superseded => {
                return Err(PeerRejection::Unavailable("a newer snapshot upload replaced this one".into()));
            }
            received = receiving => received?,
        };
        // Install in a separate task, so that the installation completes even if the sender
        // disconnects.
        let handler = self.clone();
        let installing = tokio::spawn(async move {
            let installed = handler.install(&file.path, header).await;
            drop((file, guard));
            installed
        });
        let installed = installing.await;
        installed.unwrap_or_else(|error| Err(PeerRejection::Unavailable(error.to_string())))
    }

    async fn write(
        &self,
        temporary: TemporaryFile,
        body: &mut UploadBody,
    ) -> Result<TemporaryFile, PeerRejection> {
        // Move `temporary`, the guard that deletes the file, into the blocking task. That task
        // keeps running if this future is dropped, and would otherwise create a file that is never
        // deleted.
        let created = run_blocking(move || {
            let file = FileWriter::create(temporary.snapshots.disk(), &temporary.path)?;
            Ok((temporary, file))
        });
        let (temporary, mut file) = created.await.map_err(|error| unavailable(&error))?;
        loop {
            if !self.budget.fits(0) {
                return Err(PeerRejection::StorageFull);
            }
            let chunk = body.next().await.map_err(|error| unavailable(&io::Error::other(error)))?;
            let Some(chunk) = chunk else { break };
            self.budget.count_written(chunk.len() as u64);
            let written = run_blocking(move || file.write_all(&chunk).map(|()| file)).await;
            file = written.map_err(|error| unavailable(&error))?;
        }
        run_blocking(move || file.finish()).await.map_err(|error| unavailable(&error))?;
        Ok(temporary)
    }

    async fn install(
        &self,
        temporary: &Path,
        header: SnapshotHeader,
    ) -> Result<Bytes, PeerRejection> {
        let snapshots = Arc::clone(&self.snapshots);
        let path = temporary.to_path_buf();
        let file = run_blocking(move || snapshots.verify(&path)).await;
        let file = file.map_err(|error| invalid(&error))?;
        if file.meta != header.meta {
            return Err(PeerRejection::Invalid("the snapshot does not match its header".into()));
        }
        let meta = file.meta.clone();
        let snapshot = RaftSnapshot { meta, snapshot: file };
        let installing = self.raft()?.install_full_snapshot(header.vote, snapshot);
        let response = self.withhold_if_fenced(installing).await?;
        encode_response(response.map(|response| SnapshotReply { vote: response.vote }))
    }
}

fn read_part(snapshots: &SnapshotDirectory, part: SnapshotPart) -> io::Result<Bytes> {
    let all = snapshots.all();
    let requested = all.iter().find(|file| file.meta.last_log_id == part.snapshot);
    let not_found =
        || io::Error::new(io::ErrorKind::NotFound, "the requested snapshot no longer exists");
    let file = snapshots.disk().open(&requested.ok_or_else(not_found)?.path)?;
    let rest = file.size()?.saturating_sub(part.offset).min(PART_BYTES);
    let mut bytes = vec![0; usize::try_from(rest).map_err(io::Error::other)?];
    file.read_exact_at(&mut bytes, part.offset)?;
    Ok(bytes.into())
}

/// Encodes the result of a call to Raft, which fails only if Raft has stopped.
fn encode_response(result: Result<impl Serialize, impl ToString>) -> Result<Bytes, PeerRejection> {
    let response = result.map_err(|error| PeerRejection::Unavailable(error.to_string()))?;
    Ok(encode(&response).into())
}

fn invalid(error: &io::Error) -> PeerRejection {
    PeerRejection::Invalid(error.to_string())
}

fn unavailable(error: &io::Error) -> PeerRejection {
    PeerRejection::Unavailable(error.to_string())
}
