//! Replacements for the parts of the machine that a test result must not depend on.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use cluster::ApiProbe;
use decision::{Clock, Entropy, NoEntropy};
use peers::BoxFuture;
use raft_store::FreeSpace;
use terms::{NodeId, Time};

/// 2030-01-01T00:00:00Z.
const START: Time = Time(1_893_456_000_000);

/// A clock that moves only when it is set.
#[derive(Debug)]
pub(crate) struct ManualClock(AtomicU64);

impl ManualClock {
    pub(crate) fn new() -> Self {
        Self(AtomicU64::new(START.0))
    }

    pub(crate) fn set(&self, time: Time) {
        self.0.store(time.0, Ordering::SeqCst);
    }
}

impl Clock for ManualClock {
    fn now(&self) -> Time {
        Time(self.0.load(Ordering::SeqCst))
    }
}

#[derive(Debug)]
pub(crate) struct SystemEntropy;

impl Entropy for SystemEntropy {
    fn fill(&self, bytes: &mut [u8]) -> Result<(), NoEntropy> {
        crypto::random(bytes).map_err(|error| NoEntropy(error.to_string()))
    }
}

/// Reports an empty disk of 1 TiB, because retention depends on the free space.
#[derive(Debug)]
pub(crate) struct EmptyDisk;

impl FreeSpace for EmptyDisk {
    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        self.total_bytes(dir)
    }

    fn total_bytes(&self, _: &Path) -> io::Result<u64> {
        Ok(1 << 40)
    }
}

/// Finds no node at any address, without using the network.
#[derive(Debug)]
pub(crate) struct NoApi;

impl ApiProbe for NoApi {
    fn node_at<'a>(&'a self, _: &'a str, _: u16) -> BoxFuture<'a, Option<NodeId>> {
        Box::pin(async { None })
    }
}
