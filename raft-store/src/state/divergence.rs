//! Keeps recent digests of the state, so that replicas can compare them at equal log indexes, and
//! remembers if this replica lost such a comparison.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::config::Config;
use crate::storage::marker::Marker;
use crate::storage::state_meta::StateMeta;

/// Every replica ends a batch at each multiple of this log index, and keeps the digest there.
const DIGEST_INTERVAL: u64 = 256;
/// A replica that lags by more than this many digests is not compared until it catches up.
const DIGESTS_MAX: usize = 64;

/// Digests of a replica's state, by log index.
pub type Digests = BTreeMap<u64, [u8; 32]>;

pub(super) fn is_digest_index(index: u64) -> bool {
    index.is_multiple_of(DIGEST_INTERVAL)
}

#[derive(Debug)]
pub(crate) struct Divergence {
    digests: Mutex<Digests>,
    pub(crate) marker: Marker,
    is_diverged: AtomicBool,
    /// Whether the state differs from another member's, and it is not known which is right.
    pub(crate) is_disputed: AtomicBool,
}

impl Divergence {
    pub(crate) fn open(config: &Config) -> io::Result<Self> {
        let marker = Marker::new(config, "DIVERGED");
        let is_diverged = marker.read()?.is_some().into();
        Ok(Self { digests: Mutex::default(), marker, is_diverged, is_disputed: false.into() })
    }

    /// Call this after each batch of log entries.
    pub(super) fn record(&self, applied: &StateMeta) {
        if is_digest_index(applied.index()) {
            let mut digests = self.lock();
            digests.insert(applied.index(), applied.digest.to_bytes());
            if digests.len() > DIGESTS_MAX {
                digests.pop_first();
            }
        }
    }

    /// Returns the recorded digests, and that of the `current` state.
    pub(crate) fn digests(&self, current: &StateMeta) -> Digests {
        let mut digests = self.lock().clone();
        digests.insert(current.index(), current.digest.to_bytes());
        digests
    }

    pub(crate) fn is_diverged(&self) -> bool {
        self.is_diverged.load(Ordering::Relaxed)
    }

    pub(crate) fn may_send_snapshots(&self) -> bool {
        !self.is_diverged() && !self.is_disputed.load(Ordering::Relaxed)
    }

    /// Takes effect for this process even if the marker cannot be written.
    pub(crate) fn mark(&self, index: u64) -> io::Result<()> {
        self.is_diverged.store(true, Ordering::Relaxed);
        self.marker.write(&format!("the state differs from the majority's at index {index}\n"))
    }

    fn lock(&self) -> MutexGuard<'_, Digests> {
        self.digests.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
