//! `/v1/audit/sinks`: where the records of the audit log are sent.

use serde::{Deserialize, Serialize};

use crate::{Extension, Sink, SinkTransport};

impl Extension for SinkTransport {
    const FIELD: &'static str = "transport";
}

/// A page of sinks.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Sinks {
    pub sinks: Vec<Sink>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}
