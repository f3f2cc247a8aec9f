//! Overlaps requests to a destination, because a restore can need thousands of them.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// How many requests run at once.
pub(super) const CONCURRENT_REQUESTS: usize = 16;
/// A request that fails after this time has probably timed out.
const SLOW_FAILURE: Duration = Duration::from_secs(5);

/// Like [`map`], but fails the remaining items once many requests have timed out. Otherwise a
/// destination that hangs would cost one timeout for each of its files.
pub(super) fn try_map<T: Sync, R: Send>(
    items: &[T],
    request: impl Fn(&T) -> io::Result<R> + Sync,
) -> Vec<io::Result<R>> {
    let timeouts = AtomicUsize::new(0);
    map(items, |item| {
        if timeouts.load(Ordering::Relaxed) >= CONCURRENT_REQUESTS {
            let message =
                format!("it was not read, because {CONCURRENT_REQUESTS} other reads hung");
            return Err(io::Error::new(io::ErrorKind::TimedOut, message));
        }
        let started_at = Instant::now();
        request(item).inspect_err(|_| {
            timeouts.fetch_add((started_at.elapsed() > SLOW_FAILURE).into(), Ordering::Relaxed);
        })
    })
}

/// Calls `request` for each item, and returns the results in the order of the items.
pub(super) fn map<T: Sync, R: Send>(items: &[T], request: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let shares = items.chunks(items.len().div_ceil(CONCURRENT_REQUESTS).max(1));
    let request = &request;
    std::thread::scope(|scope| {
        let threads: Vec<_> = shares
            .map(|share| scope.spawn(move || share.iter().map(request).collect::<Vec<_>>()))
            .collect();
        let joined = threads.into_iter().map(std::thread::ScopedJoinHandle::join);
        joined
            .flat_map(|results| results.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}
