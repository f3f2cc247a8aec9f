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
    /// The Raft index at which a user last chose where in the audit log this sink continues.
    /// Progress reports from deliveries that started earlier are ignored, so that they cannot undo
    /// that choice.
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

/// The encrypted credential that an audit sink uses for its destination. It is encrypted with a
/// dedicated key in the `_system` namespace, which takes part in KEK rotation like any other key
/// and is destroyed when the credential is removed.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct SinkSecret {
    pub key: KeyId,
    pub ciphertext: Vec<u8>,
}

impl Sink {
    /// Returns the index of the next audit record to deliver to this sink. If several nodes deliver
    /// to it, returns the lowest of their indexes.
    pub fn position(&self) -> u64 {
        self.positions.values().copied().min().unwrap_or(0)
    }

    /// Returns the index of the next audit record that `sender` must deliver to this sink. A node
    /// that has just joined starts at the index of the node that is furthest behind.
    pub fn position_of(&self, sender: Sender) -> u64 {
        self.positions.get(&sender).copied().unwrap_or_else(|| self.position())
    }
}

impl Destination {
    /// Returns whose delivery progress `node` updates when it sends audit records to this sink. For
    /// a file sink, each node has its own progress. Other sinks have a single one, which belongs to
    /// the current leader.
    pub fn sender(&self, node: NodeId) -> Sender {
        if let Self::File { .. } = self { Sender::Member(node) } else { Sender::Leader }
    }

    /// Returns the URL of a webhook or OTLP sink. From format 8, one with a path is stored encrypted.
    pub fn url_mut(&mut self) -> Option<&mut String> {
        match self {
            Self::Webhook { url, .. }
            | Self::WebhookWithHeader { url, .. }
            | Self::Otlp { url, .. }
            | Self::OtlpWithHeader { url, .. } => Some(url),
            Self::File { .. } | Self::Syslog { .. } | Self::SyslogWithNewlines { .. } => None,
        }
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
