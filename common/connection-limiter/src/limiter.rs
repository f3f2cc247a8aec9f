//! The connection limiter and the permit that each open connection holds.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

use crate::eviction::{Crowd, Number};
use crate::source::Source;

/// Limits the open connections of one listener. Clones share the same state.
#[derive(Clone, Debug)]
pub struct Lobby(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    max: usize,
    guests: Mutex<Guests>,
    /// Each open connection holds one semaphore permit, including evicted connections that have not
    /// closed yet.
    descriptors: Arc<Semaphore>,
    turn: Turn,
}

#[derive(Debug)]
struct Guests {
    last: Number,
    strangers: Crowd<Guest>,
    known: Crowd<Guest>,
}

#[derive(Clone, Debug)]
struct Guest {
    evicted: CancellationToken,
    /// Serializes expensive work among the unauthenticated connections of one source address.
    turn: Arc<Turn>,
}

/// A fair lock: waiters acquire it in FIFO order.
type Turn = tokio::sync::Mutex<()>;

/// Counts one connection against the limit until it is dropped.
#[derive(Debug)]
pub struct Place {
    lobby: Lobby,
    source: Source,
    number: Number,
    guest: Guest,
    _descriptor: OwnedSemaphorePermit,
}

impl Lobby {
    pub fn new(max: usize) -> Self {
        let guests = Mutex::new(Guests { last: 0, strangers: Crowd::new(), known: Crowd::new() });
        let descriptors = Arc::new(Semaphore::new(Self::descriptors(max)));
        Self(Arc::new(Inner { max, guests, descriptors, turn: Turn::default() }))
    }

    /// Returns how many file descriptors a limiter for `max` connections can use. This exceeds
    /// `max` because evicted connections take a moment to close.
    pub const fn descriptors(max: usize) -> usize {
        max + max / 16 + 2
    }

    /// Admits a new, unauthenticated connection, evicting another if the limit is reached. Waits
    /// only for evicted connections to close.
    pub async fn enter(&self, source: Source) -> Place {
        let descriptor = Arc::clone(&self.0.descriptors).acquire_owned().await;
        let descriptor = descriptor.expect("the semaphore is never closed");
        let mut guests = self.guests();
        let Guests { last, strangers, known } = &mut *guests;
        if strangers.len() + known.len() >= self.0.max {
            // Keep a tenth of the capacity for unauthenticated connections, so that new clients
            // have time to authenticate.
            let crowd = if strangers.len() > self.0.max / 10 { &mut *strangers } else { known };
            if let Some(guest) = crowd.evict() {
                guest.evicted.cancel();
            }
        }
        let turn = strangers.oldest_of(source).map(|other| Arc::clone(&other.turn));
        let guest = Guest { evicted: CancellationToken::new(), turn: turn.unwrap_or_default() };
        *last += 1;
        strangers.insert(source, *last, guest.clone());
        Place { lobby: self.clone(), source, number: *last, guest, _descriptor: descriptor }
    }

    /// Returns how many more connections can be admitted without an eviction.
    pub fn free(&self) -> usize {
        let guests = self.guests();
        self.0.max.saturating_sub(guests.strangers.len() + guests.known.len())
    }

    fn guests(&self) -> MutexGuard<'_, Guests> {
        self.0.guests.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Place {
    /// Waits until this connection is evicted. The caller must then close it promptly.
    pub async fn evicted(&self) {
        self.guest.evicted.cancelled().await;
    }

    /// Marks the connection as authenticated, so that unauthenticated connections are evicted
    /// first.
    pub fn mark_known(&self) {
        let mut guests = self.lobby.guests();
        if let Some(guest) = guests.strangers.remove(self.source, self.number) {
            guests.known.insert(self.source, self.number, guest);
        }
    }

    /// Runs expensive work for one connection at a time, round-robin across source addresses. The
    /// lock is held only while `work` is being polled, never while it waits for the peer.
    pub async fn in_turns<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            let mut turn = Some((self.guest.turn.lock().await, self.lobby.0.turn.lock().await));
            let step = poll_fn(|context| match turn.take() {
                Some(_held) => work.as_mut().poll(context).map(Some),
                None => Poll::Ready(None),
            });
            if let Some(done) = step.await {
                return done;
            }
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut guests = self.lobby.guests();
        guests.strangers.remove(self.source, self.number);
        guests.known.remove(self.source, self.number);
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

    fn stays(place: &Place) -> bool {
        !place.guest.evicted.is_cancelled()
    }

    #[tokio::test]
    async fn a_flood_takes_the_place_of_nobody_else() {
        let lobby = Lobby::new(20);
        let (known, other) = (lobby.enter(source(1)).await, lobby.enter(source(2)).await);
        known.mark_known();
        let mut flood = Vec::new();
        for _ in 0..100 {
            flood.push(lobby.enter(source(1)).await);
            assert!(flood.last().is_some_and(stays));
            flood.retain(stays);
        }
        assert!(stays(&known) && stays(&other));
        assert_eq!((flood.len(), lobby.free()), (18, 0));
        drop((flood, known));
        assert_eq!(lobby.free(), 19);
    }

    #[tokio::test]
    async fn known_connections_leave_room_to_become_known() {
        let lobby = Lobby::new(20);
        let mut known = Vec::new();
        for _ in 0..20 {
            known.push(lobby.enter(source(1)).await);
        }
        known.iter().for_each(Place::mark_known);
        let new = [lobby.enter(source(2)).await, lobby.enter(source(2)).await];
        assert!(new.iter().all(stays));
        assert_eq!(known.iter().position(stays), Some(2));
    }

    #[tokio::test]
    async fn who_waits_for_the_other_side_holds_no_turn() {
        let lobby = Lobby::new(2);
        let (slow, quick) = (lobby.enter(source(1)).await, lobby.enter(source(1)).await);
        let (send, receive) = oneshot::channel();
        let (got, _) = tokio::join!(slow.in_turns(receive), quick.in_turns(async { send.send(7) }));
        assert_eq!(got, Ok(7));
    }
}
