//! Handles incoming RPCs from other members. The `network` module is the sending side.
//!
//! Before Raft starts, only the queries that other members need for their own startup are served.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use model_types::NodeId;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::RaftError;
use openraft::raft::VoteRequest;
use serde::Serialize;
use tokio::sync::{Mutex, watch};
use transport::{BoxFuture, Caller, Incoming, Lane, Refusal, Service};

use crate::consensus::leader_contact::LeaderContact;
use crate::consensus::messages::{Leads, Message, Offer, Part, SnapshotHeader};
use crate::consensus::raft::{Raft, read_index, term};
use crate::consensus::readiness::Readiness;
use crate::consensus::successor::{SUCCESSOR_FORMAT, Successor};
use crate::disk_budget::DiskBudget;
use crate::fatal::Fatal;
use crate::fencing::fence::{Doubts, Heard};
use crate::fencing::invalid_messages::Disbelief;
use crate::fencing::promises::{Promised, Promises};
use crate::fencing::validation::{
    Incredible, check_append, check_candidate, check_leader, check_snapshot,
};
use crate::snapshots::{Built, SnapshotDirectory, SnapshotFile};
use crate::state::State;
use crate::storage::codec::{decode, encode};
use crate::storage::files::{Writer, in_background};
use crate::types::{TypeConfig, Vote, index_of};

/// The maximum snapshot bytes per response. It is far below the frame size limit, so that other
/// responses on the connection are not delayed.
const PART_BYTES: u64 = 1 << 20;
/// How long to wait for a quorum to confirm that this node is the leader.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(1);

/// Handles RPCs on the `Raft` and `Snapshot` channels and rejects all others. To serve more
/// channels, wrap it in another [`Service`].
#[derive(Clone)]
pub struct Handler {
    pub(crate) raft: Arc<OnceLock<Raft>>,
    pub(crate) snapshots: Arc<SnapshotDirectory>,
    pub(crate) budget: Arc<DiskBudget>,
    pub(crate) uploads: Arc<Uploads>,
    pub(crate) promises: Arc<Promises>,
    pub(crate) doubts: Arc<Doubts>,
    pub(crate) disbelief: Arc<Disbelief>,
    pub(crate) successor: Arc<Successor>,
    pub(crate) state: State,
    pub(crate) readiness: Arc<Readiness>,
    pub(crate) contact: Arc<LeaderContact>,
    pub(crate) fatal: Fatal,
    /// Set once this replica has stopped participating in Raft. Its RPCs are then rejected.
    pub(crate) withdrawn: Arc<AtomicBool>,
}

/// Limits incoming snapshots to one at a time, to bound disk usage. A new upload cancels the
/// previous one, whose sender has either given up or lost leadership.
#[derive(Debug, Default)]
pub(crate) struct Uploads {
    newest: watch::Sender<u64>,
    turn: Arc<Mutex<()>>,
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

impl std::fmt::Debug for Handler {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Handler")
    }
}

impl Service for Handler {
    fn call(
        &self,
        from: Caller,
        lane: Lane,
        request: Bytes,
    ) -> BoxFuture<'_, Result<Bytes, Refusal>> {
        Box::pin(async move {
            let (Caller::Member(from), Lane::Raft) = (from, lane) else {
                return Err(Refusal::Denied("this request is not allowed on this channel".into()));
            };
            self.answer(NodeId(from), request).await
        })
    }

    fn receive(
        &self,
        from: transport::NodeId,
        header: Bytes,
        body: Incoming,
    ) -> BoxFuture<'_, Result<Bytes, Refusal>> {
        Box::pin(self.receive_snapshot(NodeId(from), header, body))
    }
}

impl Handler {
    /// Handles one RPC on the `Raft` channel.
    async fn answer(&self, from: NodeId, request: Bytes) -> Result<Bytes, Refusal> {
        if self.withdrawn.load(Ordering::Relaxed) {
            return Err(Refusal::Unavailable("the node has withdrawn from Raft".into()));
        }
        let message: Message = decode(&request).map_err(|error| invalid(&error))?;
        match message {
            Message::Append(append) => {
                self.check_sender(from, &append.vote)?;
                self.believe(from, |own| check_append(&append, own))?;
                self.contact.record_message(from);
                self.promises.voted(from, &append.vote);
                self.promises.holds(from, append.leader_commit);
                self.readiness.record_commit(index_of(append.leader_commit.as_ref()));
                // Heartbeats pass even when the disk is full: refusing them would cause an
                // election.
                if !append.entries.is_empty() && !self.budget.admit_entries(request.len() as u64) {
                    return Err(Refusal::StorageFull);
                }
                encoded(self.acknowledged(self.raft()?.append_entries(append)).await?)
            }
            Message::Vote(mut request) => {
                self.check_candidate(from, &request)?;
                self.promises.voted(from, &request.vote);
                if request.leadership_transfer && !self.may_succeed(&request.vote).await {
                    // The leader did not transfer leadership to this candidate. Treat the request
                    // as a normal one, which is denied during the leader's lease.
                    request.leadership_transfer = false;
                }
                encoded(self.acknowledged(self.raft()?.vote(request)).await?)
            }
            Message::PreVote(request) => {
                self.check_candidate(from, &request)?;
                encoded(self.raft()?.pre_vote(request).await)
            }
            Message::TransferLeader(request) => {
                self.check_sender(from, request.from_leader())?;
                self.believe(from, |own| check_leader(request.from_leader(), own))?;
                self.check_undoubted()?;
                if self.raft()?.metrics().borrow_watched().vote == *request.from_leader() {
                    self.successor.name(&request);
                }
                encoded::<_, RaftFatal>(self.raft()?.handle_transfer_leader(request).await)
            }
            Message::Leads => Ok(encode(&self.leads().await?).into()),
            Message::Storage => Ok(encode(&self.budget.storage()).into()),
            Message::Promised => {
                // The sender can be trusted again: it checks its disk against this response, and
                // fences itself if it has lost a vote or an entry.
                self.promises.unfence(from);
                Ok(encode(&self.promises.of(from)).into())
            }
            Message::Remind(promised) => Ok(encode(&self.holds_promised(from, &promised)).into()),
            Message::Offer => Ok(encode(&self.offer().await).into()),
            Message::Part(part) => {
                let snapshots = Arc::clone(&self.snapshots);
                let read = in_background(move || read_part(&snapshots, part)).await;
                read.map_err(|error| unavailable(&error))
            }
        }
    }

    /// Describes the newest snapshot to a peer that wants to fetch one. If entries were applied
    /// since, also triggers a new snapshot for the peer's next attempt, because the current one may
    /// end before the peer's log begins.
    async fn offer(&self) -> Option<Offer> {
        let newest = self.snapshots.newest();
        let reach = newest.as_ref().map_or(0, SnapshotFile::index);
        if let Some(raft) = self.raft.get() {
            let applied = index_of(raft.metrics().borrow_watched().last_applied.as_ref());
            if applied > reach {
                // The trigger fails only during shutdown, so the error is ignored.
                let _ = raft.trigger().snapshot().await;
            }
        }
        newest.map(|file| Offer { meta: file.meta, bytes: file.bytes })
    }

    async fn leads(&self) -> Result<Leads, Refusal> {
        let raft = self.raft()?;
        let vote = raft.metrics().borrow_watched().vote;
        let confirmed = raft.ensure_linearizable(read_index(QUORUM_TIMEOUT)).await;
        let last = raft.data_metrics().borrow_watched().last_log;
        let metrics = raft.metrics().borrow_watched().clone();
        let last = last.filter(|_| confirmed.is_ok() && metrics.vote == vote);
        let last = last.ok_or_else(|| Refusal::Unavailable("the node is not the leader".into()))?;
        Ok(Leads {
            vote,
            last,
            voters: metrics.membership_config.voter_ids().map(NodeId).collect(),
        })
    }

    /// Whether this node still has the votes and acknowledged entries that peer `from` has seen
    /// from it. If not, the node is fenced.
    fn holds_promised(&self, from: NodeId, promised: &Promised) -> bool {
        let heard = self.doubts.hear(from, promised);
        heard.map_err(|error| self.fatal.raise(error.to_string())) == Ok(Heard::Kept)
    }

    async fn may_succeed(&self, candidate: &Vote) -> bool {
        let cluster = self.state.read(|view| model::view::cluster(view)).ok().flatten();
        cluster.is_some_and(|cluster| cluster.format < SUCCESSOR_FORMAT)
            || self.successor.is(candidate).await
    }

    /// Runs a Raft call but withholds its response if this node is fenced. A fenced node stores the
    /// leader's entries without acknowledging them.
    async fn acknowledged<T>(&self, taking: impl Future<Output = T>) -> Result<T, Refusal> {
        let before = self.check_undoubted();
        let answer = taking.await;
        before.and(self.check_undoubted()).map(|()| answer)
    }

    fn check_undoubted(&self) -> Result<(), Refusal> {
        if self.doubts.is_open() {
            return Err(Refusal::Unavailable(
                "the node is fenced because it may have lost a vote or a log entry".into(),
            ));
        }
        Ok(())
    }

    fn check_candidate(
        &self,
        from: NodeId,
        request: &VoteRequest<TypeConfig>,
    ) -> Result<(), Refusal> {
        self.check_sender(from, &request.vote)?;
        self.believe(from, |own| check_candidate(request, own))?;
        self.check_undoubted()
    }

    /// Validates a message by calling `check` with this node's term, and records any failure.
    fn believe(
        &self,
        from: NodeId,
        check: impl FnOnce(u64) -> Result<(), Incredible>,
    ) -> Result<(), Refusal> {
        check(term(self.raft()?)).map_err(|why| {
            self.disbelief.record(from, why);
            Refusal::Denied(why.to_string())
        })
    }

    fn raft(&self) -> Result<&Raft, Refusal> {
        self.raft.get().ok_or_else(|| Refusal::Unavailable("the replica is starting".into()))
    }

    /// Checks that the vote in a message belongs to the authenticated sender, and that the sender
    /// is not blocked for having lost log entries.
    fn check_sender(&self, from: NodeId, vote: &Vote) -> Result<(), Refusal> {
        let claimed = vote.leader_id().voted_for;
        if from.0 != claimed {
            return Err(Refusal::Denied(format!("node {from} claims to be node {claimed}")));
        }
        if self.promises.is_fenced(from) {
            return Err(Refusal::Denied(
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
        mut body: Incoming,
    ) -> Result<Bytes, Refusal> {
        let header: SnapshotHeader = decode(&header).map_err(|error| invalid(&error))?;
        self.check_sender(from, &header.vote)?;
        self.believe(from, |own| check_snapshot(&header.vote, &header.meta, own))?;
        // A fenced node rejects pushed snapshots: it may not acknowledge them, so the leader would
        // resend forever. It pulls one instead.
        self.check_undoubted()?;
        let mut newest = self.uploads.newest.subscribe();
        let mut mine = 0;
        self.uploads.newest.send_modify(|number| {
            *number += 1;
            mine = *number;
        });
        let superseded = async {
            // The channel cannot close: its sender is in this handler.
            let _ = newest.wait_for(|number| *number != mine).await;
        };
        let receiving = async {
            let turn = Arc::clone(&self.uploads.turn).lock_owned().await;
            let snapshots = Arc::clone(&self.snapshots);
            let path = snapshots.temporary_path();
            let file = self.write(TemporaryFile { snapshots, path }, &mut body).await?;
            Ok::<_, Refusal>((turn, file))
        };
        let (turn, file) = tokio::select! {
            () = superseded => {
                return Err(Refusal::Unavailable("a newer snapshot upload replaced this one".into()));
            }
            received = receiving => received?,
        };
        // Install in a separate task, so that the installation completes even if the sender
        // disconnects.
        let handler = self.clone();
        let installing = tokio::spawn(async move {
            let installed = handler.install(&file.path, header).await;
            drop((file, turn));
            installed
        });
        let installed = installing.await;
        installed.unwrap_or_else(|error| Err(Refusal::Unavailable(error.to_string())))
    }

    async fn write(
        &self,
        temporary: TemporaryFile,
        body: &mut Incoming,
    ) -> Result<TemporaryFile, Refusal> {
        // The closure owns `temporary`: if this future is dropped, the file may still be created
        // later, and must then be removed.
        let created = in_background(move || {
            let file = Writer::create(temporary.snapshots.disk(), &temporary.path)?;
            Ok((temporary, file))
        });
        let (temporary, mut file) = created.await.map_err(|error| unavailable(&error))?;
        loop {
            if !self.budget.fits(0) {
                return Err(Refusal::StorageFull);
            }
            let chunk = body.next().await.map_err(|error| unavailable(&io::Error::other(error)))?;
            let Some(chunk) = chunk else { break };
            self.budget.count_written(chunk.len() as u64);
            let written = in_background(move || file.write_all(&chunk).map(|()| file)).await;
            file = written.map_err(|error| unavailable(&error))?;
        }
        in_background(move || file.finish()).await.map_err(|error| unavailable(&error))?;
        Ok(temporary)
    }

    async fn install(&self, temporary: &Path, header: SnapshotHeader) -> Result<Bytes, Refusal> {
        let (snapshots, path) = (Arc::clone(&self.snapshots), temporary.to_path_buf());
        let file = in_background(move || snapshots.verify(&path)).await;
        let file = file.map_err(|error| invalid(&error))?;
        if file.meta != header.meta {
            return Err(Refusal::Invalid("the snapshot does not match its header".into()));
        }
        let meta = file.meta.clone();
        let snapshot = Built { meta, snapshot: file };
        encoded(self.acknowledged(self.raft()?.install_full_snapshot(header.vote, snapshot)).await?)
    }
}

fn read_part(snapshots: &SnapshotDirectory, part: Part) -> io::Result<Bytes> {
    let all = snapshots.all();
    let found = all.iter().find(|file| file.meta.last_log_id == part.snapshot);
    let gone =
        || io::Error::new(io::ErrorKind::NotFound, "the requested snapshot no longer exists");
    let file = snapshots.disk().open(&found.ok_or_else(gone)?.path)?;
    let rest = file.size()?.saturating_sub(part.offset).min(PART_BYTES);
    let mut bytes = vec![0; usize::try_from(rest).map_err(io::Error::other)?];
    file.read_exact_at(&mut bytes, part.offset)?;
    Ok(bytes.into())
}

fn encoded<T: Serialize, E: Into<Stopped>>(answered: Result<T, E>) -> Result<Bytes, Refusal> {
    match answered {
        Ok(answer) => Ok(encode(&answer).into()),
        Err(error) => {
            let Stopped(why) = error.into();
            Err(Refusal::Unavailable(why))
        }
    }
}

/// The error message of a Raft instance that has stopped.
struct Stopped(String);

type RaftFatal = openraft::errors::Fatal<TypeConfig>;

impl From<RaftError<TypeConfig>> for Stopped {
    fn from(error: RaftError<TypeConfig>) -> Self {
        Self(error.to_string())
    }
}

impl From<RaftFatal> for Stopped {
    fn from(error: RaftFatal) -> Self {
        Self(error.to_string())
    }
}

fn invalid(error: &io::Error) -> Refusal {
    Refusal::Invalid(error.to_string())
}

fn unavailable(error: &io::Error) -> Refusal {
    Refusal::Unavailable(error.to_string())
}
