//! Commands that change audit sinks.

use model_types::Revision;
use serde::{Deserialize, Serialize};

use super::state::{Destination, Sender, Sink, SinkFilter, SinkSecret};
use crate::audit::AUDIT_FORMAT;
use crate::keys::CreateKey;
use crate::machine::changes;

/// The first version of the replicated state's format in which an audit sink can use newline
/// framing or a custom HTTP header.
const SINK_TRANSPORT_FORMAT: u16 = 5;

changes! {
    // Audit records that a sink has not received yet can block pruning. Deleting the sink or
    // recording its progress can therefore free space, and is allowed on a nearly full disk.
    /// A change to an audit sink.
    SinkChange(change) {
        PutSink -> Sink, since change.format(), reserve false, text true, sensitive [];
        DeleteSink -> (), since 4, reserve true, text false, sensitive [];
        MoveSinks -> (), since 4, reserve true, text false, sensitive [];
        EncryptAuditUrl -> (), since 8, reserve true, text false, sensitive [];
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
    /// An internal key to create, which encrypts the credential that the audit sink uses for its
    /// destination. Set only if that credential is new.
    pub key: Option<CreateKey>,
    /// The audit log index from which to deliver records to the sink. If `None`, a new sink starts
    /// with the record of its own creation, and an existing sink continues where it was.
    pub position: Option<u64>,
}

/// Deletes an audit sink and destroys the key that encrypts its secret.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct DeleteSink {
    pub id: String,
}

/// Replaces a plaintext URL from before format 8 in every sink and witness that still has it.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct EncryptAuditUrl {
    pub plaintext_sha256: [u8; 32],
    pub encrypted: String,
}

/// Records how far the audit log has been delivered to each audit sink.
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

impl PutSink {
    fn format(&self) -> u16 {
        match self.destination {
            Destination::File { .. }
            | Destination::Syslog { .. }
            | Destination::Webhook { .. }
            | Destination::Otlp { .. } => AUDIT_FORMAT,
            Destination::SyslogWithNewlines { .. }
            | Destination::WebhookWithHeader { .. }
            | Destination::OtlpWithHeader { .. } => SINK_TRANSPORT_FORMAT,
        }
    }
}
