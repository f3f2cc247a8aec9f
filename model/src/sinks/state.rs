//! The record of an audit sink.

use std::collections::BTreeMap;

use model_types::{KeyId, NodeId, Revision};
use serde::{Deserialize, Serialize};

/// An external destination for audit records, with its filter and delivery progress.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Sink {
    pub id: String,
    pub destination: Destination,
    pub filter: SinkFilter,
    pub secret: Option<SinkSecret>,
    /// For each sending node, the index of the next audit leaf to deliver.
    pub positions: BTreeMap<Sender, u64>,
    /// The revision at which a user last set the delivery position. Progress reports from before
    /// that are ignored.
    pub positioned: Revision,
    /// The revision of the sink's configuration. Deliveries do not change it.
    pub revision: Revision,
}

/// The node that delivers audit records to a sink.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub enum Sender {
    Leader,
    /// A specific member. Used for file sinks, where every member writes its own file.
    Member(NodeId),
}

/// Where an audit sink delivers its records. `ca` holds PEM certificates to trust instead of the
/// system roots.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum Destination {
    File { path: String, rotate_bytes: u64, keep: u32 },
    Syslog { address: String, tls: bool, ca: Option<String> },
    Webhook { url: String, ca: Option<String> },
    Otlp { url: String, ca: Option<String> },
    // The following variants require state format 5.
    SyslogWithNewlines { address: String, tls: bool, ca: Option<String> },
    WebhookWithHeader { url: String, ca: Option<String>, header: String },
    OtlpWithHeader { url: String, ca: Option<String>, header: String },
}

/// Selects the audit records for a sink. A record must match one entry of every non-empty list.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct SinkFilter {
    pub keys: Vec<String>,
    pub principals: Vec<String>,
    pub actions: Vec<String>,
    pub outcomes: Vec<String>,
}

/// A sink's encrypted credential. It has a dedicated key in `_system`, which is re-wrapped like any
/// other key and destroyed with the credential.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct SinkSecret {
    pub key: KeyId,
    pub ciphertext: Vec<u8>,
}

impl Sink {
    /// Returns the delivery position of the sink's slowest sender.
    pub fn position(&self) -> u64 {
        self.positions.values().copied().min().unwrap_or(0)
    }

    /// Returns a sender's delivery position. A newly joined member starts at the position of the
    /// slowest sender.
    pub fn position_of(&self, sender: Sender) -> u64 {
        self.positions.get(&sender).copied().unwrap_or_else(|| self.position())
    }
}

impl Destination {
    /// Returns the identity under which `node` tracks its deliveries: itself for a file, and the
    /// leader otherwise.
    pub fn sender(&self, node: NodeId) -> Sender {
        if let Self::File { .. } = self { Sender::Member(node) } else { Sender::Leader }
    }

    /// Returns the destination's type and address for the audit log. URL paths are omitted because
    /// they often contain credentials.
    pub(crate) fn audit_summary(&self) -> (&'static str, &str) {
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
