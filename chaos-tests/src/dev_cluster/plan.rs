//! What kind of cluster a story starts.

use wire::Minting;

/// The options of a cluster.
#[derive(Clone, Debug)]
pub struct Plan {
    pub nodes: usize,
    pub hsm: Hsm,
    /// One a node; empty for none.
    pub zones: &'static [&'static str],
    /// Whether the peers are connected through a [`PeerWire`](crate::proxy::PeerWire).
    pub wire: Wire,
    /// Of the audit log.
    pub segment_leaves: usize,
    pub minting: Minting,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Hsm {
    Embedded,
    SoftHsm,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Wire {
    Direct,
    Proxied,
    /// Proxied, and all traffic is recorded.
    Taped,
}

impl Hsm {
    /// `CHAOS_HSM`: `embedded` (the default) or `softhsm`.
    pub fn from_environment() -> Self {
        match std::env::var("CHAOS_HSM").as_deref() {
            Ok("softhsm") => Self::SoftHsm,
            Ok("embedded") | Err(_) => Self::Embedded,
            Ok(other) => panic!("CHAOS_HSM is embedded or softhsm, got {other}"),
        }
    }

    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Embedded => "embedded",
            Self::SoftHsm => "softhsm",
        }
    }
}

impl Default for Plan {
    fn default() -> Self {
        Self {
            nodes: 3,
            hsm: Hsm::from_environment(),
            zones: &[],
            wire: Wire::Direct,
            segment_leaves: 1 << 16,
            minting: Minting::Open,
        }
    }
}
