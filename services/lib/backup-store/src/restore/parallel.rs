//! Overlaps requests to a destination, because a restore can need thousands of them.

/// How many requests run at once.
pub(super) const CONCURRENT_REQUESTS: usize = 16;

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
