//! `/v1/bindings` and `/v1/cluster/bindings`: role bindings.

use serde::{Deserialize, Serialize};

use crate::Binding;

/// One page of a list of role bindings.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Bindings {
    pub bindings: Vec<Binding>,
    /// Pass this as `page_token` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}
