//! Lets pruning wait until the audit archive has the records.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// What a node's archiver and its pruning of the audit log know about each other.
#[derive(Debug, Default)]
pub struct ArchiveProgress(Mutex<Progress>);

#[derive(Debug, Default)]
struct Progress {
    /// Whether the node has a destination that works.
    is_archiving: bool,
    /// The archive was seen to have this node's records below this index.
    archived: u64,
    /// Pruning waits for the records below this index.
    wanted: u64,
}

impl ArchiveProgress {
    /// Returns how much of the log below `before` may be pruned now, and asks for the rest.
    pub fn prunable(&self, before: u64) -> u64 {
        let mut progress = self.lock();
        progress.wanted = progress.wanted.max(before);
        if progress.is_archiving { before.min(progress.archived) } else { before }
    }

    /// Whether pruning waits for records that were not yet seen in the archive.
    pub fn is_awaited(&self) -> bool {
        let progress = self.lock();
        progress.wanted > progress.archived
    }

    /// Returns the index below which pruning has asked for the records.
    pub fn wanted(&self) -> u64 {
        self.lock().wanted
    }

    pub fn set_archiving(&self, is_archiving: bool) {
        self.lock().is_archiving = is_archiving;
    }

    pub fn set_archived(&self, archived: u64) {
        self.lock().archived = archived;
    }

    fn lock(&self) -> MutexGuard<'_, Progress> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
