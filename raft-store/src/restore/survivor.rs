//! Reads the state and the whole log of a stopped replica, to recover a cluster that has lost its
//! quorum.
//!
//! Entries past the known commit index may have been committed by the lost members, so including
//! all of them loses the least data. They are overlaid in memory, and the replica's stored state is
//! not changed.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use model::{Changes, Records, StateReadError};
use model_types::NodeId;

use crate::audit_files::AuditFiles;
use crate::config::Config;
use crate::consensus::log_store::parse;
use crate::error::OpenError;
use crate::fatal::FatalSignal;
use crate::recovery::{self, OpenStorage};
use crate::state::{Overlay, StateStore, evaluate_batch};
use crate::storage::raft_format::decode;
use crate::storage::state_meta::StateMeta;
use crate::types::{LogId, index_of, term_of};

/// A stopped replica opened for disaster recovery, without running Raft. Its directory stays locked
/// until this is dropped.
#[derive(Debug)]
pub struct SurvivingReplica {
    store: Arc<StateStore>,
    log: wal::Log,
    tail: Changes,
    meta: StateMeta,
    committed: u64,
    _lock: File,
}

impl SurvivingReplica {
    /// Runs normal startup recovery, then evaluates all unapplied log entries in memory.
    pub fn open(config: &Config) -> Result<Self, OpenError> {
        let OpenStorage { lock, log, store, .. } =
            recovery::open(config, &FatalSignal::new(), &recovery::no_peers)?;
        let read = || {
            let applied = store.applied_index();
            let entries = log.read(applied + 1..).map_err(io::Error::other)?;
            let entries = entries.iter().map(parse).collect::<io::Result<Vec<_>>>()?;
            evaluate_batch(&store, entries, config.format_max).map_err(io::Error::other)
        };
        let effects = read().map_err(OpenError::io(&config.dir))?;
        if let Some((head, leaves)) = &effects.leaves {
            // Buffer the audit leaves of the unapplied log entries in memory. The stopped replica's
            // audit files are not changed.
            store.leaves().append(head, leaves);
        }
        let known: Option<LogId> =
            log.state().committed.and_then(|committed| decode(&committed).ok());
        let committed = index_of(known.as_ref()).max(store.applied_index());
        Ok(Self { store, log, tail: effects.changes, meta: effects.meta, committed, _lock: lock })
    }

    /// Whether the state was found to differ from a majority's.
    pub fn is_diverged(&self) -> bool {
        self.store.divergence().is_diverged()
    }

    /// The index of the last entry in the log.
    pub fn last_index(&self) -> u64 {
        self.meta.index()
    }

    pub fn last_term(&self) -> u64 {
        term_of(self.meta.applied.as_ref())
    }

    /// Returns the highest term in this replica's vote or log.
    pub fn term(&self) -> u64 {
        let vote = self.log.state().vote.and_then(|vote| decode::<crate::types::Vote>(&vote).ok());
        vote.map_or(0, |vote| vote.leader_id().term).max(self.last_term())
    }

    /// Entries up to this index are known to be committed; later ones may be.
    pub fn committed_index(&self) -> u64 {
        self.committed.min(self.last_index())
    }

    /// Returns the voters as of the last log entry: one set, or two during joint consensus.
    pub fn voters(&self) -> Vec<Vec<NodeId>> {
        let voter_sets = self.meta.membership.membership().get_joint_config();
        voter_sets.iter().map(|voter_set| voter_set.iter().copied().map(NodeId).collect()).collect()
    }

    /// Returns the audit files and the range of their leaves, including the leaves of unapplied log
    /// entries.
    pub fn audit(&self) -> Result<(AuditFiles, Range<u64>), StateReadError> {
        let files = AuditFiles(Arc::clone(&self.store));
        let all = files.retained_range().start
            ..model::view::audit_head(self)?.map_or(0, |head| head.tree.size());
        Ok((files, all))
    }

    /// Closes the state and the log.
    pub fn close(self) {
        self.store.close();
        if let Err(error) = self.log.close() {
            tracing::warn!(%error, "the log was not closed cleanly");
        }
    }
}

impl Records for SurvivingReplica {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StateReadError> {
        self.store.read(|view| Overlay::with_changes(view, &self.tail).get(key))
    }

    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<model::Record>, StateReadError> {
        self.store.read(|view| Overlay::with_changes(view, &self.tail).scan(prefix, after, limit))
    }
}
