//! Commands that change audit sinks.

use model_types::Revision;
use serde::{Deserialize, Serialize};

use super::state::{Destination, Sender, Sink, SinkFilter, SinkSecret};
use crate::audit::AUDIT_FORMAT;
use crate::keys::CreateKey;
use crate::machine::changes;

/// The first state format in which an audit sink can use newline framing or a custom HTTP header.
const SINK_TRANSPORT_FORMAT: u16 = 5;

changes! {
    /// A change to an audit sink.
    SinkChange {
        PutSink -> Sink,
        DeleteSink -> (),
        MoveSinks -> (),
    }
}

impl SinkChange {
    /// Returns the oldest state format version that supports this change.
    pub(crate) fn format(&self) -> u16 {
        let Self::PutSink(put) = self else { return AUDIT_FORMAT };
        match put.destination {
            Destination::File { .. }
            | Destination::Syslog { .. }
            | Destination::Webhook { .. }
            | Destination::Otlp { .. } => AUDIT_FORMAT,
            Destination::SyslogWithNewlines { .. }
            | Destination::WebhookWithHeader { .. }
            | Destination::OtlpWithHeader { .. } => SINK_TRANSPORT_FORMAT,
        }
    }

    /// Whether this change is allowed on a nearly full disk: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        // A lagging sink can block audit log pruning, so deleting or advancing it can free disk
        // space.
        matches!(self, Self::DeleteSink(_) | Self::MoveSinks(_))
    }

    /// Whether this change stores caller-supplied text, so that its record size must be checked.
    pub(crate) fn stores_caller_text(&self) -> bool {
        matches!(self, Self::PutSink(_))
    }
}

/// Creates or replaces an audit sink.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PutSink {
    pub id: String,
    /// The expected revision of the sink to replace, or `None` to create a new sink.
    pub replaces: Option<Revision>,
    pub destination: Destination,
    pub filter: SinkFilter,
    pub secret: Option<SinkSecret>,
    /// The system key that encrypts the sink's secret. Set only if the secret is new.
    pub key: Option<CreateKey>,
    /// The index of the next audit leaf to deliver. If `None`, a new sink starts at this change's
    /// own leaf, and an existing sink keeps its position.
    pub position: Option<u64>,
}

/// Deletes an audit sink and destroys the key that encrypts its secret.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct DeleteSink {
    pub id: String,
}

/// Advances the delivery positions of audit sinks.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct MoveSinks(pub Vec<SinkMove>);

/// Reports that all audit leaves before `position` were delivered to a sink.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct SinkMove {
    pub id: String,
    pub positioned: Revision,
    pub sender: Sender,
    pub position: u64,
}
