//! The state of one inbound connection: the peer's identity, and whether it is still authorized.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use crate::channel::{Caller, Lane};
use crate::identity::Roster;

pub(crate) struct Session {
    pub(crate) roster: Arc<dyn Roster>,
    pub(crate) lane: Lane,
    pub(crate) spki: Vec<u8>,
    /// Cancelled when this connection must end now.
    pub(crate) cut: CancellationToken,
    /// Cancelled when this node stops.
    pub(crate) stop: CancellationToken,
}

impl Session {
    /// Identifies the peer from the current member list. Returns `None` if it may no longer use
    /// this channel.
    pub(crate) fn caller(&self) -> Option<Caller> {
        match (self.roster.node(&self.spki), self.lane) {
            (Some(node), _) => Some(Caller::Member(node)),
            (None, Lane::Join) => Some(Caller::Stranger { spki: self.spki.clone() }),
            (None, Lane::Raft | Lane::Snapshot | Lane::Forward) => None,
        }
    }
}
