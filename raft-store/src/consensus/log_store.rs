//! Implements openraft's log storage on [`wal`].

use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::sync::Arc;

use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, OptionalSend, RaftLogReader};

use crate::consensus::vote_pause::VotePause;
use crate::state::StateStore;
use crate::storage::completion::completion;
use crate::storage::raft_format::{decode, encode};
use crate::types::{Entry, LogId, Payload, TypeConfig, Vote, log_id};

/// The size limit for the entries in one `AppendEntries` RPC. A single larger entry is still sent.
const MESSAGE_BYTES: usize = 1 << 20;

/// The number of log entries read at a time when building an `AppendEntries` RPC.
const READ_STEP: u64 = 64;

#[derive(Clone, Debug)]
pub(crate) struct LogStore {
    log: wal::Log,
    /// The state machine's storage. Log entries may be purged only after it has synced their
    /// effects to disk. `None` in tests of the log alone.
    store: Option<Arc<StateStore>>,
    pub(crate) vote_pause: Arc<VotePause>,
}

impl LogStore {
    pub(crate) fn new(log: wal::Log, store: Option<Arc<StateStore>>) -> Self {
        Self { log, store, vote_pause: Arc::default() }
    }

    /// Ensures that the state is durable up to `upto` before the log is purged that far, flushing
    /// it if necessary.
    async fn ensure_state_durable(&self, upto: u64) -> io::Result<()> {
        let Some(store) = &self.store else { return Ok(()) };
        if store.durable_index() < upto {
            store.flush().await?;
        }
        let durable_index = store.durable_index();
        if durable_index < upto {
            return Err(io::Error::other(format!(
                "cannot purge the log up to {upto}: the state is durable only up to {durable_index}"
            )));
        }
        Ok(())
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        let range = (range.start_bound().cloned(), range.end_bound().cloned());
        let entries = self.log.read(range).map_err(io::Error::other)?;
        entries.iter().map(parse).collect()
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        self.log.state().vote.map(|vote| decode(&vote)).transpose()
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        let mut next = start;
        while next < end {
            let step = self.log.read(next..end.min(next + READ_STEP)).map_err(io::Error::other)?;
            if step.is_empty() {
                break;
            }
            next += step.len() as u64;
            for entry in step {
                bytes += entry.payload.len();
                if bytes > MESSAGE_BYTES && !entries.is_empty() {
                    return Ok(entries);
                }
                entries.push(parse(&entry)?);
            }
        }
        Ok(entries)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let state = self.log.state();
        let purged = state.purged.map(|purged| log_id(purged.term, purged.index));
        let last = state.last.map(|(index, term)| log_id(term, index));
        Ok(LogState { last_purged_log_id: purged, last_log_id: last.or(purged) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        // Raft needs only the term and the candidate on disk. The flag that says that the candidate
        // has won is written with its first entry, which saves two syncs on the leader and on each follower.
        if self.read_vote().await?.is_some_and(|stored| stored.leader_id() == vote.leader_id()) {
            self.log.save_vote_lazily(encode(vote));
            return Ok(());
        }
        let started = tokio::time::Instant::now();
        let (done, written) = completion();
        self.log.save_vote(encode(vote), done);
        let result = written.await.map_err(io::Error::other)?;
        self.vote_pause.record_write(started.elapsed());
        result
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        if let Some(committed) = committed {
            self.log.save_committed(encode(&committed));
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        self.log.state().committed.map(|committed| decode(&committed)).transpose()
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = entries.into_iter().map(|entry| wal::Entry {
            index: entry.log_id.index(),
            term: **entry.log_id.committed_leader_id(),
            payload: encode(&entry.payload),
        });
        let done = move |result: Result<(), wal::WriteError>| {
            callback.io_completed(result.map_err(io::Error::other));
        };
        self.log.append(entries.collect(), Box::new(done));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let (done, written) = completion();
        self.log.truncate_after(last.map(|last| last.index()), done);
        written.await.map_err(io::Error::other)?
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        self.ensure_state_durable(upto.index()).await?;
        let purged = wal::PurgePoint {
            index: upto.index(),
            term: **upto.committed_leader_id(),
            note: Vec::new(),
        };
        // Raft sends no heartbeats while it waits here, and a purge takes several syncs. A crash only
        // leaves the entries in the log, and after a failure the next write fails too.
        self.log.purge(purged, Box::new(drop));
        Ok(())
    }
}

pub(crate) fn parse(entry: &wal::Entry) -> io::Result<Entry> {
    let payload: Payload = decode(&entry.payload).map_err(|error| {
        io::Error::new(error.kind(), format!("entry {} of the log: {error}", entry.index))
    })?;
    Ok(Entry { log_id: log_id(entry.term, entry.index), payload })
}
