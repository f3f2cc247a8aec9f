//! Requests and responses for audit sinks, the external systems that receive audit records.

use serde::{Deserialize, Serialize};
use values::{Patch, SecretText, SinkKind, SyslogFraming};

/// A request to create an audit sink.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CreateSink {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    pub kind: SinkKind,
    pub options: SinkOptionsPatch,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub filter: Patch<SinkFilter>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<u64>,
}

/// A request to change the destination, filter or position of an audit sink.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct UpdateSink {
    #[serde(default)]
    pub options: SinkOptionsPatch,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub filter: Patch<SinkFilter>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<u64>,
}

/// Changes to the destination and secrets of an audit sink.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SinkOptionsPatch {
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub url: Patch<String>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub address: Patch<String>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub tls: Patch<bool>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub ca: Patch<String>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub path: Patch<String>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub rotate_bytes: Patch<u64>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub keep: Patch<u32>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub secret: Patch<SecretText>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub authorization: Patch<SecretText>,
}

/// The syslog framing or HTTP authorization header that an audit sink expects.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SinkTransport {
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub framing: Patch<SyslogFraming>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub header: Patch<String>,
}

impl SinkTransport {
    /// Whether no option is set. The struct is then left out of serialized messages, because nodes
    /// on older releases reject unknown fields.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// Selects the audit records that a sink receives. Each field is a comma-separated list.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SinkFilter {
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub key: Patch<String>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub principal: Patch<String>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub action: Patch<String>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub outcome: Patch<String>,
}

/// The configuration and delivery progress of an audit sink.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Sink {
    pub id: String,
    pub kind: SinkKind,
    pub options: SinkOptions,
    #[serde(default, skip_serializing_if = "SinkTransport::is_default")]
    pub transport: SinkTransport,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<SinkFilter>,
    pub position: u64,
    pub lag: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

/// The destination of an audit sink, without its secrets.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct SinkOptions {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotate_bytes: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep: Option<u32>,
}
