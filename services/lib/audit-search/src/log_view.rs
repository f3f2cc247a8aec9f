//! A handle for reading this node's audit log files.

use std::sync::{Arc, Mutex};

use pipeline::Error;
use raft_store::{AuditFiles, LeafError, Replica};

use crate::{AuditQuery, SearchPage, SegmentSummary};

/// Reads this node's copy of the audit log. Clones share the index of the newest segment.
#[derive(Clone, Debug)]
pub struct AuditLogView {
    replica: Replica,
    newest_summary: Arc<Mutex<SegmentSummary>>,
}

impl AuditLogView {
    pub fn new(replica: Replica) -> Self {
        Self { replica, newest_summary: Arc::default() }
    }

    /// Runs `work` on the files, and converts its error.
    pub fn read_files<T>(
        &self,
        work: impl FnOnce(&AuditFiles) -> Result<T, LeafError>,
    ) -> Result<T, Error> {
        let files = self.replica.audit();
        work(&files).map_err(|error| match error {
            LeafError::Missing(leaf) if leaf < files.retained_range().start => {
                Error::NotFound(format!("the pruned leaf {leaf}").into())
            }
            LeafError::Missing(_) | LeafError::HashMismatch(_) | LeafError::Io(_) => {
                Error::Internal(error.to_string())
            }
        })
    }

    /// The search index of the segment that is still growing, for [`SegmentSummary::load`].
    pub fn newest_summary(&self) -> &Mutex<SegmentSummary> {
        &self.newest_summary
    }

    /// Returns the first page of a search.
    pub fn search(&self, query: &AuditQuery) -> Result<SearchPage, Error> {
        self.read_files(|files| query.run(files, &self.newest_summary))
    }
}
