//! `/v1/audit/sinks`: where the records of the audit log are sent.

use std::fmt;

use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::{Extension, Patch};

model_types::words! {
    /// How a sink gets the records.
    SinkKind {
        /// JSON lines, written by every node.
        File = "file",
        /// RFC 5424 over TCP or TLS.
        Syslog = "syslog",
        /// JSON lines in a signed POST.
        Webhook = "webhook",
        /// OpenTelemetry logs, as JSON over HTTP.
        Otlp = "otlp",
    }
}

model_types::words! {
    /// How syslog messages are separated (RFC 6587, section 3.4).
    SyslogFraming {
        /// Each message follows its length.
        OctetCounting = "octet-counting",
        /// Each message ends with a line feed.
        Newline = "newline",
    }
}

/// Protocol details that depend on the receiver. In an update, an absent field keeps its value.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SinkTransport {
    /// For `syslog`; default: `octet-counting`.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<SyslogFraming>))]
    pub framing: Patch<SyslogFraming>,
    /// For `webhook` and `otlp`: the header that carries `options.authorization`; default: `Authorization`.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub header: Patch<String>,
}

impl Extension for SinkTransport {
    const FIELD: &'static str = "transport";
}

/// A receiver of the audit log. It gets each record at least once, in order.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Sink {
    pub id: String,
    pub kind: SinkKind,
    pub options: SinkOptions,
    #[serde(default, skip_serializing_if = "Extension::is_default")]
    pub transport: SinkTransport,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<SinkFilter>,
    /// The first leaf that it has not got yet.
    pub position: u64,
    /// Leaves from there to the end of the log.
    pub lag: u64,
    /// Why the last attempt failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

/// A page of the sinks.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Sinks {
    pub sinks: Vec<Sink>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}

/// How far a sink has got.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SinkProgress {
    pub id: String,
    pub position: u64,
    pub lag: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

/// Where a sink is. Its secret is never shown.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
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

/// Only records that have all that is given. Each field is one word, or several with commas between them.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SinkFilter {
    /// Names or ids.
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

/// A new sink.
#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct CreateSink {
    /// A random one when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    pub kind: SinkKind,
    pub options: SinkOptionsPatch,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<SinkFilter>))]
    pub filter: Patch<SinkFilter>,
    /// The first leaf to send; default: that of this request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<u64>,
}

/// A merge patch (RFC 7396) of a sink.
#[derive(Debug, Default, Deserialize, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct UpdateSink {
    #[serde(default)]
    pub options: SinkOptionsPatch,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<SinkFilter>))]
    pub filter: Patch<SinkFilter>,
    /// Sends again from this leaf on, or skips to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<u64>,
}

/// Where a sink is. Each kind takes its own fields only.
#[derive(Debug, Default, Deserialize, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SinkOptionsPatch {
    /// Of `webhook` and `otlp`. Plain HTTP with a secret goes to loopback only.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub url: Patch<String>,
    /// Of `syslog`: `host:port`.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub address: Patch<String>,
    /// Of `syslog`; default: false.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<bool>))]
    pub tls: Patch<bool>,
    /// The authorities to trust in place of the system's, in PEM.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub ca: Patch<String>,
    /// Of `file`: below the folder that `[audit] files` names on each node.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub path: Patch<String>,
    /// Of `file`: the size at which it is renamed to `<path>.1`; default: 100 MiB.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub rotate_bytes: Patch<u64>,
    /// Of `file`: how many rotated files stay; default: 5.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u32>))]
    pub keep: Patch<u32>,
    /// Of `webhook`: the key of the HMAC in `X-Strongroom-Signature`.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub secret: Patch<SecretText>,
    /// Of `webhook` and `otlp`: the value of the header `Authorization`, or of `transport.header`.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub authorization: Patch<SecretText>,
}

/// Wiped when it is dropped, and never printed.
#[derive(Deserialize, Serialize)]
#[serde(transparent)]
pub struct SecretText(Zeroizing<String>);

impl SecretText {
    pub fn new(text: &str) -> Self {
        Self(text.to_owned().into())
    }

    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for SecretText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretText(..)")
    }
}
