//! The state of one inbound connection: the peer's identity, and whether it is still authorized.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use crate::channel::{Channel, PeerCaller};
use crate::identity::Roster;

pub(crate) struct PeerSession {
    pub(crate) roster: Arc<dyn Roster>,
    pub(crate) channel: Channel,
    pub(crate) spki: Vec<u8>,
    /// Cancelled when this connection must end now.
    pub(crate) close: CancellationToken,
    /// Cancelled when this node stops.
    pub(crate) stop: CancellationToken,
}

impl PeerSession {
    /// Identifies the peer from the current member list. Returns `None` if it may no longer use
    /// this channel.
    pub(crate) fn caller(&self) -> Option<PeerCaller> {
        match (self.roster.node(&self.spki), self.channel) {
            (Some(node), _) => Some(PeerCaller::Member(node)),
            (None, Channel::Join) => Some(PeerCaller::NonMember { spki: self.spki.clone() }),
            (None, Channel::Raft | Channel::Snapshot | Channel::Forward) => None,
        }
    }
}
