//! The pool of outbound connections: one per member and channel, opened on first use.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::channel::{Channel, NodeId};
use crate::client::connection::ClientConnection;
use crate::client::dial::{DialedConnection, dial};
use crate::error::NotSent;
use crate::local::LocalEndpoint;
use crate::transport::ExpectedKey;

type DialResult = Result<Arc<ClientConnection>, NotSent>;

/// The outbound connection pool. Clones share the connections.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConnectionPool(Arc<Mutex<PoolEntries>>);

#[derive(Debug, Default)]
struct PoolEntries {
    dials: u64,
    entries: HashMap<(NodeId, Channel), PoolEntry>,
}

#[derive(Debug)]
struct PoolEntry {
    /// The ID of the connection attempt that owns this entry, so that an older attempt cannot
    /// overwrite it.
    dial: u64,
    address: String,
    spki: Vec<u8>,
    state: EntryState,
}

#[derive(Debug)]
enum EntryState {
    Dialing(watch::Receiver<Option<DialResult>>),
    Open(Arc<ClientConnection>),
    Failed { error: NotSent, until: Instant },
}

enum PoolLookup {
    Ready(DialResult),
    Pending(watch::Receiver<Option<DialResult>>),
}

impl ConnectionPool {
    /// Returns the pooled connection, or opens a new one. Concurrent callers share one attempt,
    /// which continues even if they give up.
    pub(crate) async fn connection(
        &self,
        local: &Arc<LocalEndpoint>,
        to: NodeId,
        address: &str,
        channel: Channel,
        deadline: Instant,
    ) -> DialResult {
        let spki = local.roster.spki(to).ok_or(NotSent::NoSuchNode(to))?;
        let mut pending = match self.find(local, to, address, channel, spki) {
            PoolLookup::Ready(outcome) => return outcome,
            PoolLookup::Pending(pending) => pending,
        };
        let outcome = timeout_at(deadline, pending.wait_for(Option::is_some)).await;
        match outcome.map_err(|_| NotSent::Deadline)? {
            Ok(outcome) => outcome.clone().expect("the connection attempt has a result"),
            Err(_) => Err(NotSent::Closed),
        }
    }

    /// Closes the connections to a member.
    pub(crate) fn disconnect(&self, node: NodeId) {
        for (_, entry) in self.entries().entries.extract_if(|(to, _), _| *to == node) {
            if let EntryState::Open(connection) = entry.state {
                connection.close();
            }
        }
    }

    fn entries(&self) -> MutexGuard<'_, PoolEntries> {
        self.0.lock().expect("nothing under this lock panics")
    }

    fn find(
        &self,
        local: &Arc<LocalEndpoint>,
        to: NodeId,
        address: &str,
        channel: Channel,
        spki: Vec<u8>,
    ) -> PoolLookup {
        let mut entries = self.entries();
        let entry = entries.entries.get(&(to, channel));
        if let Some(entry) = entry.filter(|entry| entry.address == address && entry.spki == spki) {
            match &entry.state {
                EntryState::Open(connection) if connection.is_open() => {
                    return PoolLookup::Ready(Ok(Arc::clone(connection)));
                }
                EntryState::Failed { error, until } if Instant::now() < *until => {
                    return PoolLookup::Ready(Err(error.clone()));
                }
                // If the dialing task has died, its sender is dropped and `has_changed` fails.
                EntryState::Dialing(pending) if pending.has_changed().is_ok() => {
                    return PoolLookup::Pending(pending.clone());
                }
                EntryState::Open(_) | EntryState::Failed { .. } | EntryState::Dialing(_) => {}
            }
        }
        entries.dials += 1;
        let number = entries.dials;
        let (done, pending) = watch::channel(None);
        let state = EntryState::Dialing(pending.clone());
        let entry = PoolEntry { dial: number, address: address.into(), spki, state };
        entries.entries.insert((to, channel), entry);
        drop(entries);

        let pool = self.clone();
        let local = Arc::clone(local);
        let address = address.to_owned();
        tokio::spawn(async move {
            let dialed = dial(&local, &address, channel, ExpectedKey::Member(to)).await;
            let start = |dialed: DialedConnection| {
                let dialed = dialed.with_last_seen(local.last_seen.track(to));
                ClientConnection::start(dialed, local.options.ping_interval)
            };
            let outcome = dialed.map(start).map(Arc::new);
            done.send_replace(Some(pool.store_result(&local, (to, channel), number, outcome)));
        });
        PoolLookup::Pending(pending)
    }

    /// Stores the result of a connection attempt, unless its pool entry was removed or replaced
    /// meanwhile.
    fn store_result(
        &self,
        local: &LocalEndpoint,
        key: (NodeId, Channel),
        dial: u64,
        outcome: DialResult,
    ) -> DialResult {
        let mut entries = self.entries();
        let Some(entry) = entries.entries.get_mut(&key).filter(|entry| entry.dial == dial) else {
            return Err(NotSent::Closed);
        };
        entry.state = match &outcome {
            Ok(connection) => EntryState::Open(Arc::clone(connection)),
            Err(error) => EntryState::Failed {
                error: error.clone(),
                until: Instant::now() + local.options.backoff,
            },
        };
        outcome
    }
}
