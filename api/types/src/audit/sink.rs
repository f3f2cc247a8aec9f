//! `/v1/audit/sinks`: where the records of the audit log are sent.

use serde::{Deserialize, Serialize};

use crate::{Patch, Sink, SinkFilter, SinkKind, SinkOptionsPatch, SinkTransport};

/// An audit sink to create.
#[derive(Debug, Default, Deserialize, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct CreateSink {
    /// The sink's id. Defaults to a random id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    pub kind: SinkKind,
    pub options: SinkOptionsPatch,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<SinkFilter>))]
    pub filter: Patch<SinkFilter>,
    /// The index of the first audit record to deliver. By default, delivery starts with the record
    /// of the sink's own creation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<u64>,
    #[serde(default, skip_serializing_if = "SinkTransport::is_default")]
    pub transport: SinkTransport,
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
    /// Rewinds or skips delivery to the audit record with this index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<u64>,
    #[serde(default, skip_serializing_if = "SinkTransport::is_default")]
    pub transport: SinkTransport,
}

/// A page of sinks.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Sinks {
    pub sinks: Vec<Sink>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}
