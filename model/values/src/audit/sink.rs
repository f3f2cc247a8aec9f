//! Sinks: the external systems that receive audit records.

use serde::{Deserialize, Serialize};

use crate::{Patch, SecretText, SinkKind, SyslogFraming};

/// The transport settings of an audit sink, such as syslog framing. In an update, an absent field
/// keeps its value.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SinkTransport {
    /// The message framing of a `syslog` sink. Defaults to `octet-counting`.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<SyslogFraming>))]
    pub framing: Patch<SyslogFraming>,
    /// The HTTP header in which a `webhook` or `otlp` sink sends its `options.authorization`
    /// credential. Defaults to `Authorization`.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub header: Patch<String>,
}

impl SinkTransport {
    /// Whether no option is set. The struct is then left out of messages, because older releases
    /// reject unknown fields.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// A receiver of the audit log. It gets each record at least once, in order.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Sink {
    pub id: String,
    pub kind: SinkKind,
    pub options: SinkOptions,
    #[serde(default, skip_serializing_if = "SinkTransport::is_default")]
    pub transport: SinkTransport,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<SinkFilter>,
    /// The index of the next audit record to deliver.
    pub position: u64,
    /// The number of audit records that the sink has yet to process.
    pub lag: u64,
    /// Why the last delivery attempt failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// The SHA-256 of the whole URL in hexadecimal, for comparing it with your own copy. Only a caller
    /// who may change the sink gets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url_sha256: Option<String>,
}

/// The delivery progress of an audit sink.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SinkProgress {
    pub id: String,
    pub position: u64,
    pub lag: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

/// The destination of an audit sink. Secrets are never returned.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SinkOptions {
    /// A path and a query are secrets, and are shown as `/...`.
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

/// Selects the audit records to deliver. A record must match every field that is set. Each field is
/// a comma-separated list of accepted values.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SinkFilter {
    /// A comma-separated list of key names or key ids.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub key: Patch<String>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub principal: Patch<String>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub action: Patch<String>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub outcome: Patch<String>,
}

/// The part of `wire::CreateSink` that nodes forward as one value. That type documents the fields.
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

/// The part of `wire::UpdateSink` that nodes forward as one value. That type documents the fields.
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

/// The destination and secrets of an audit sink. Fields that do not apply to the sink's kind are
/// rejected.
#[derive(Debug, Default, Deserialize, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SinkOptionsPatch {
    /// The URL of a `webhook` or `otlp` sink. A sink with a secret must use HTTPS, except on
    /// loopback.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub url: Patch<String>,
    /// The `host:port` of a `syslog` sink.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub address: Patch<String>,
    /// Whether a `syslog` sink uses TLS. Defaults to false.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<bool>))]
    pub tls: Patch<bool>,
    /// The CAs to trust, in PEM. Replaces the system trust store.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub ca: Patch<String>,
    /// The path of a `file` sink. Must be inside the directory configured as `[audit] files` on
    /// each node.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub path: Patch<String>,
    /// The size at which a `file` sink renames its file to `<path>.1`. Defaults to 100 MiB.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub rotate_bytes: Patch<u64>,
    /// How many rotated files a `file` sink keeps. Defaults to 5.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u32>))]
    pub keep: Patch<u32>,
    /// The HMAC key with which a `webhook` sink computes the `X-Strongroom-Signature` header.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub secret: Patch<SecretText>,
    /// The value that a `webhook` or `otlp` sink sends in the `Authorization` header, or in the
    /// header named by `transport.header`.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub authorization: Patch<SecretText>,
}
