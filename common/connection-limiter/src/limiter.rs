//! The connection limiter and the permit that each open connection holds.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

use crate::eviction::{ConnectionId, EvictionQueue};
use crate::source::Source;

/// Limits the open connections of one listener. Clones share the same state.
#[derive(Clone, Debug)]
pub struct ConnectionLimiter(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    max: usize,
    connections: Mutex<ConnectionTable>,
    /// Each open connection holds one semaphore permit, including evicted connections that have not
    /// closed yet.
    descriptors: Arc<Semaphore>,
    work_lock: WorkLock,
}

#[derive(Debug)]
struct ConnectionTable {
    last_id: ConnectionId,
    unauthenticated: EvictionQueue<ConnectionEntry>,
    authenticated: EvictionQueue<ConnectionEntry>,
}

#[derive(Clone, Debug)]
struct ConnectionEntry {
    evicted: CancellationToken,
    /// Serializes expensive work among the unauthenticated connections of one source address.
    work_lock: Arc<WorkLock>,
}

/// A fair lock: waiters acquire it in FIFO order.
type WorkLock = tokio::sync::Mutex<()>;

/// Counts one connection against the limit until it is dropped.
#[derive(Debug)]
pub struct ConnectionPermit {
    limiter: ConnectionLimiter,
    source: Source,
    id: ConnectionId,
    entry: ConnectionEntry,
    _descriptor: OwnedSemaphorePermit,
}

impl ConnectionLimiter {
    /// Creates a limiter that allows `max` open connections.
    pub fn new(max: usize) -> Self {
        let connections = Mutex::new(ConnectionTable {
            last_id: 0,
            unauthenticated: EvictionQueue::new(),
            authenticated: EvictionQueue::new(),
        });
        let descriptors = Arc::new(Semaphore::new(Self::descriptors(max)));
        Self(Arc::new(Inner { max, connections, descriptors, work_lock: WorkLock::default() }))
    }

    /// Returns how many file descriptors a limiter for `max` connections can use. This exceeds
    /// `max` because evicted connections take a moment to close.
    pub const fn descriptors(max: usize) -> usize {
        max + max / 16 + 2
    }

    /// Admits a new, unauthenticated connection, evicting another if the limit is reached. This
    /// blocks only while too many evicted connections have yet to close their sockets.
    pub async fn admit(&self, source: Source) -> ConnectionPermit {
        let descriptor = Arc::clone(&self.0.descriptors).acquire_owned().await;
        let descriptor = descriptor.expect("the semaphore is never closed");
        let mut connections = self.connections();
        let ConnectionTable { last_id: last, unauthenticated, authenticated } = &mut *connections;
        if unauthenticated.len() + authenticated.len() >= self.0.max {
            // Evict an unauthenticated connection, unless those fill at most a tenth of the limit.
            // In that case evict an authenticated one, so that new clients have time to
            // authenticate.
            let queue = if unauthenticated.len() > self.0.max / 10 {
                &mut *unauthenticated
            } else {
                authenticated
            };
            if let Some(entry) = queue.evict() {
                entry.evicted.cancel();
            }
        }
        let lock = unauthenticated.oldest_of(source).map(|other| Arc::clone(&other.work_lock));
        let entry = ConnectionEntry {
            evicted: CancellationToken::new(),
            work_lock: lock.unwrap_or_default(),
        };
        *last += 1;
        unauthenticated.insert(source, *last, entry.clone());
        ConnectionPermit {
            limiter: self.clone(),
            source,
            id: *last,
            entry,
            _descriptor: descriptor,
        }
    }

    /// Returns how many more connections can be admitted without an eviction.
    pub fn available(&self) -> usize {
        let connections = self.connections();
        self.0
            .max
            .saturating_sub(connections.unauthenticated.len() + connections.authenticated.len())
    }

    fn connections(&self) -> MutexGuard<'_, ConnectionTable> {
        self.0.connections.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ConnectionPermit {
    /// Waits until this connection is evicted. The caller must then close it promptly.
    pub async fn evicted(&self) {
        self.entry.evicted.cancelled().await;
    }

    /// Marks the connection as authenticated, so that unauthenticated connections are evicted
    /// first.
    pub fn mark_authenticated(&self) {
        let mut connections = self.limiter.connections();
        if let Some(entry) = connections.unauthenticated.remove(self.source, self.id) {
            connections.authenticated.insert(self.source, self.id, entry);
        }
    }

    /// Runs CPU-heavy `work`, such as a TLS handshake, for one connection at a time, with client IP
    /// addresses taking turns. Other connections are held up only while `work` is being polled, not
    /// while it waits for the network.
    pub async fn run_serialized<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            let mut lock =
                Some((self.entry.work_lock.lock().await, self.limiter.0.work_lock.lock().await));
            let step = poll_fn(|context| match lock.take() {
                Some(_guards) => work.as_mut().poll(context).map(Some),
                None => Poll::Ready(None),
            });
            if let Some(result) = step.await {
                return result;
            }
        }
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut connections = self.limiter.connections();
        connections.unauthenticated.remove(self.source, self.id);
        connections.authenticated.remove(self.source, self.id);
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use tokio::sync::oneshot;

    use super::*;

    fn source(number: u8) -> Source {
        IpAddr::from([192, 0, 2, number]).into()
    }

    fn is_admitted(permit: &ConnectionPermit) -> bool {
        !permit.entry.evicted.is_cancelled()
    }

    #[tokio::test]
    async fn flood_evicts_only_its_own_connections() {
        let limiter = ConnectionLimiter::new(20);
        let authenticated = limiter.admit(source(1)).await;
        let other = limiter.admit(source(2)).await;
        authenticated.mark_authenticated();
        let mut flood = Vec::new();
        for _ in 0..100 {
            flood.push(limiter.admit(source(1)).await);
            assert!(flood.last().is_some_and(is_admitted));
            flood.retain(is_admitted);
        }
        assert!(is_admitted(&authenticated) && is_admitted(&other));
        assert_eq!((flood.len(), limiter.available()), (18, 0));
        drop((flood, authenticated));
        assert_eq!(limiter.available(), 19);
    }

    #[tokio::test]
    async fn capacity_is_reserved_for_new_connections() {
        let limiter = ConnectionLimiter::new(20);
        let mut authenticated = Vec::new();
        for _ in 0..20 {
            authenticated.push(limiter.admit(source(1)).await);
        }
        authenticated.iter().for_each(ConnectionPermit::mark_authenticated);
        let new = [limiter.admit(source(2)).await, limiter.admit(source(2)).await];
        assert!(new.iter().all(is_admitted));
        assert_eq!(authenticated.iter().position(is_admitted), Some(2));
    }

    #[tokio::test]
    async fn work_lock_is_released_while_waiting_for_peer() {
        let limiter = ConnectionLimiter::new(2);
        let slow = limiter.admit(source(1)).await;
        let quick = limiter.admit(source(1)).await;
        let (send, receive) = oneshot::channel();
        let (got, _) = tokio::join!(
            slow.run_serialized(receive),
            quick.run_serialized(async { send.send(7) })
        );
        assert_eq!(got, Ok(7));
    }
}
