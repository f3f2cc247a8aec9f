//! The pool of outbound connections: one per member and channel, opened on first use.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::channel::{Lane, NodeId};
use crate::client::connection::Connection;
use crate::client::dial::{Dialed, dial};
use crate::error::NotSent;
use crate::local::Local;
use crate::transport::Expect;

type Outcome = Result<Arc<Connection>, NotSent>;

/// The outbound connection pool. Clones share the connections.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pool(Arc<Mutex<Slots>>);

#[derive(Debug, Default)]
struct Slots {
    dials: u64,
    slots: HashMap<(NodeId, Lane), Slot>,
}

#[derive(Debug)]
struct Slot {
    /// The ID of the connection attempt that owns this entry, so that an older attempt cannot
    /// overwrite it.
    dial: u64,
    address: String,
    spki: Vec<u8>,
    state: State,
}

#[derive(Debug)]
enum State {
    Dialing(watch::Receiver<Option<Outcome>>),
    Open(Arc<Connection>),
    Failed { error: NotSent, until: Instant },
}

enum Found {
    Ready(Outcome),
    Pending(watch::Receiver<Option<Outcome>>),
}

impl Pool {
    /// Returns the pooled connection, or opens a new one. Concurrent callers share one attempt,
    /// which continues even if they give up.
    pub(crate) async fn connection(
        &self,
        local: &Arc<Local>,
        to: NodeId,
        address: &str,
        lane: Lane,
        deadline: Instant,
    ) -> Outcome {
        let spki = local.roster.spki(to).ok_or(NotSent::NoSuchNode(to))?;
        let mut pending = match self.find(local, to, address, lane, spki) {
            Found::Ready(outcome) => return outcome,
            Found::Pending(pending) => pending,
        };
        let outcome = timeout_at(deadline, pending.wait_for(Option::is_some)).await;
        match outcome.map_err(|_| NotSent::Deadline)? {
            Ok(outcome) => outcome.clone().expect("waited for some"),
            Err(_) => Err(NotSent::Closed),
        }
    }

    /// Closes the connections to a member.
    pub(crate) fn forget(&self, node: NodeId) {
        for (_, slot) in self.slots().slots.extract_if(|(to, _), _| *to == node) {
            if let State::Open(connection) = slot.state {
                connection.close();
            }
        }
    }

    fn slots(&self) -> MutexGuard<'_, Slots> {
        self.0.lock().expect("nothing under this lock panics")
    }

    fn find(
        &self,
        local: &Arc<Local>,
        to: NodeId,
        address: &str,
        lane: Lane,
        spki: Vec<u8>,
    ) -> Found {
        let mut slots = self.slots();
        let slot = slots.slots.get(&(to, lane));
        if let Some(slot) = slot.filter(|slot| slot.address == address && slot.spki == spki) {
            match &slot.state {
                State::Open(connection) if connection.is_open() => {
                    return Found::Ready(Ok(Arc::clone(connection)));
                }
                State::Failed { error, until } if Instant::now() < *until => {
                    return Found::Ready(Err(error.clone()));
                }
                // If the dialing task has died, its sender is dropped and `has_changed` fails.
                State::Dialing(pending) if pending.has_changed().is_ok() => {
                    return Found::Pending(pending.clone());
                }
                State::Open(_) | State::Failed { .. } | State::Dialing(_) => {}
            }
        }
        slots.dials += 1;
        let number = slots.dials;
        let (done, pending) = watch::channel(None);
        let state = State::Dialing(pending.clone());
        let slot = Slot { dial: number, address: address.into(), spki, state };
        slots.slots.insert((to, lane), slot);
        drop(slots);

        let (pool, local, address) = (self.clone(), Arc::clone(local), address.to_owned());
        tokio::spawn(async move {
            let dialed = dial(&local, &address, lane, Expect::Member(to)).await;
            let start = |dialed: Dialed| {
                let dialed = dialed.marking(local.heard.mark(to));
                Connection::start(dialed, local.options.ping_interval)
            };
            let outcome = dialed.map(start).map(Arc::new);
            done.send_replace(Some(pool.keep(&local, (to, lane), number, outcome)));
        });
        Found::Pending(pending)
    }

    /// Stores the result of a connection attempt, unless its pool entry was removed or replaced
    /// meanwhile.
    fn keep(&self, local: &Local, place: (NodeId, Lane), dial: u64, outcome: Outcome) -> Outcome {
        let mut slots = self.slots();
        let Some(slot) = slots.slots.get_mut(&place).filter(|slot| slot.dial == dial) else {
            return Err(NotSent::Closed);
        };
        slot.state = match &outcome {
            Ok(connection) => State::Open(Arc::clone(connection)),
            Err(error) => State::Failed {
                error: error.clone(),
                until: Instant::now() + local.options.backoff,
            },
        };
        outcome
    }
}
