//! The record of a sink.

use std::collections::BTreeMap;

use model_types::{KeyId, NodeId, Revision};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Sink {
    pub id: String,
    pub destination: Destination,
    pub filter: SinkFilter,
    pub secret: Option<SinkSecret>,
    /// The first leaf that each sender has not delivered yet.
    pub positions: BTreeMap<Sender, u64>,
    /// When a person last set the position. What was delivered before that moves it no more.
    pub positioned: Revision,
    /// Deliveries do not move it.
    pub revision: Revision,
}

#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub enum Sender {
    Leader,
    /// Every member writes a file of its own.
    Member(NodeId),
}

/// `ca` has the authorities to trust in place of the system's, in PEM.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum Destination {
    File { path: String, rotate_bytes: u64, keep: u32 },
    Syslog { address: String, tls: bool, ca: Option<String> },
    Webhook { url: String, ca: Option<String> },
    Otlp { url: String, ca: Option<String> },
    // The following need format 5.
    SyslogWithNewlines { address: String, tls: bool, ca: Option<String> },
    WebhookWithHeader { url: String, ca: Option<String>, header: String },
    OtlpWithHeader { url: String, ca: Option<String>, header: String },
}

/// A leaf passes if it has a word of each list that is not empty.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct SinkFilter {
    pub keys: Vec<String>,
    pub principals: Vec<String>,
    pub actions: Vec<String>,
    pub outcomes: Vec<String>,
}

/// A secret under a key of its own in `_system`, which is re-wrapped like any other and destroyed with it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct SinkSecret {
    pub key: KeyId,
    pub ciphertext: Vec<u8>,
}

impl Sink {
    /// That of its slowest sender.
    pub fn position(&self) -> u64 {
        self.positions.values().copied().min().unwrap_or(0)
    }

    /// A member that joined later begins where the others are.
    pub fn position_of(&self, sender: Sender) -> u64 {
        self.positions.get(&sender).copied().unwrap_or_else(|| self.position())
    }
}

impl Destination {
    /// As whom this node would send.
    pub fn sender(&self, node: NodeId) -> Sender {
        if let Self::File { .. } = self { Sender::Member(node) } else { Sender::Leader }
    }

    /// Its kind, and as much of its place as a leaf may have: the path of a URL is often a credential.
    pub(crate) fn recorded(&self) -> (&'static str, &str) {
        match self {
            Self::File { path, .. } => ("file", path),
            Self::Syslog { address, .. } | Self::SyslogWithNewlines { address, .. } => {
                ("syslog", address)
            }
            Self::Webhook { url, .. } | Self::WebhookWithHeader { url, .. } => {
                ("webhook", authority(url))
            }
            Self::Otlp { url, .. } | Self::OtlpWithHeader { url, .. } => ("otlp", authority(url)),
        }
    }
}

fn authority(url: &str) -> &str {
    url.split(['/', '?', '#']).nth(2).unwrap_or_default()
}
