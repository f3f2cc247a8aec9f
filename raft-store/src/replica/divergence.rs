//! Lets the node compare this replica's state with others', and stop using it if it differs.

use std::io;
use std::sync::atomic::Ordering;

use crate::replica::Replica;
use crate::state::Digests;
use crate::storage::marker::Marker;

impl Replica {
    /// Returns the digest of the current state, and those at recent log indexes at which every
    /// replica keeps one.
    pub fn digests(&self) -> Digests {
        self.0.store.divergence().digests(&self.0.store.meta())
    }

    /// Records for good that the state differed from a majority's at `index`.
    ///
    /// The replica still votes and replicates, because its log is intact. It sends no snapshots,
    /// and if it leads, it rejects proposals and read barriers as a follower would.
    pub fn mark_diverged(&self, index: u64) -> io::Result<()> {
        self.0.store.divergence().mark(index)
    }

    /// Says whether the state differs from another member's. Meanwhile the replica sends no
    /// snapshots, because a copy of a wrong state would give it a majority.
    pub fn set_disputed(&self, is_disputed: bool) {
        self.0.store.divergence().is_disputed.store(is_disputed, Ordering::Relaxed);
    }

    pub fn is_diverged(&self) -> bool {
        self.0.store.divergence().is_diverged()
    }

    /// Returns the marker file of this name in the replica's directory.
    pub fn marker(&self, name: &str) -> Marker {
        self.0.store.divergence().marker.sibling(name)
    }
}
