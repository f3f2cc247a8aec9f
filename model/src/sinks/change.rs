//! What can happen to sinks.

use model_types::Revision;
use serde::{Deserialize, Serialize};

use super::state::{Destination, Sender, Sink, SinkFilter, SinkSecret};
use crate::keys::CreateKey;
use crate::machine::changes;
use crate::trail::AUDIT_FORMAT;

/// The first format in which a sink can have newline framing or a header of its own.
const SINK_TRANSPORT_FORMAT: u16 = 5;

changes! {
    /// What can happen to sinks.
    SinkChange {
        PutSink -> Sink,
        DeleteSink -> (),
        MoveSinks -> (),
    }
}

impl SinkChange {
    /// The oldest format of the state in which it may be applied.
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

    /// Whether it is taken in while the disk is nearly full: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        // It may be what holds up a prune.
        matches!(self, Self::DeleteSink(_) | Self::MoveSinks(_))
    }

    /// Whether it brings text of its proposer.
    pub(crate) fn brings_text(&self) -> bool {
        matches!(self, Self::PutSink(_))
    }
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PutSink {
    pub id: String,
    /// `None` for a new sink.
    pub replaces: Option<Revision>,
    pub destination: Destination,
    pub filter: SinkFilter,
    pub secret: Option<SinkSecret>,
    /// That of the secret, if it is a new one.
    pub key: Option<CreateKey>,
    /// Without it a new sink begins with the leaf of this change, and another goes on.
    pub position: Option<u64>,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct DeleteSink {
    pub id: String,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct MoveSinks(pub Vec<SinkMove>);

/// All below `position` was delivered.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct SinkMove {
    pub id: String,
    pub positioned: Revision,
    pub sender: Sender,
    pub position: u64,
}
