//! The channels that separate traffic between nodes, and the kinds of caller that use them.

/// A member's ID. It is never reused within a cluster.
pub type NodeId = u64;

/// The kind of traffic that a connection carries. Channels never share a connection, which avoids
/// head-of-line blocking between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Channel {
    Raft,
    Snapshot,
    Forward,
    Join,
}

/// The peer that sent a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerCaller {
    Member(NodeId),
    /// A peer that holds the key `spki` but is not a cluster member. It may use only the `Join`
    /// channel.
    NonMember {
        spki: Vec<u8>,
    },
}

impl Channel {
    pub(crate) const ALL: [Self; 4] = [Self::Raft, Self::Snapshot, Self::Forward, Self::Join];

    /// Whether this channel's payloads can contain credentials or plaintext.
    pub(crate) const fn carries_secrets(self) -> bool {
        match self {
            Self::Forward | Self::Join => true,
            Self::Raft | Self::Snapshot => false,
        }
    }

    /// Returns the channel's ALPN name (RFC 7301). It includes the protocol version, so an
    /// incompatible peer is rejected during the handshake, before any request is sent.
    pub(crate) const fn protocol(self) -> &'static str {
        match self {
            Self::Raft => "strongroom-peers/1/raft",
            Self::Snapshot => "strongroom-peers/1/snapshot",
            Self::Forward => "strongroom-peers/1/forward",
            Self::Join => "strongroom-peers/1/join",
        }
    }
}
