//! The lanes, and who may use them.

/// A member's number. Never reused in the life of a cluster.
pub type NodeId = u64;

/// The purpose of a connection. Lanes share no connection, so none waits behind another's bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Lane {
    Raft,
    Snapshot,
    Forward,
    Join,
}

/// The peer that sent a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Caller {
    Member(NodeId),
    /// A peer that proved the key in `spki` and is not in the roster. Only on [`Lane::Join`].
    Stranger {
        spki: Vec<u8>,
    },
}

impl Lane {
    pub(crate) const ALL: [Self; 4] = [Self::Raft, Self::Snapshot, Self::Forward, Self::Join];

    /// Whether its payloads hold credentials and plaintexts.
    pub(crate) const fn carries_secrets(self) -> bool {
        match self {
            Self::Forward | Self::Join => true,
            Self::Raft | Self::Snapshot => false,
        }
    }

    /// The name in ALPN (RFC 7301). It makes lane and version of the framing part of the handshake,
    /// so that a peer without them is refused before any byte of a request is sent.
    pub(crate) const fn protocol(self) -> &'static str {
        match self {
            Self::Raft => "strongroom-peers/1/raft",
            Self::Snapshot => "strongroom-peers/1/snapshot",
            Self::Forward => "strongroom-peers/1/forward",
            Self::Join => "strongroom-peers/1/join",
        }
    }
}
