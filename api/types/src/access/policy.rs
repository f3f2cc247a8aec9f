//! Policies in Cedar: `/v1/policies`, `/v1/cluster/policies` and `/v1/keys/{name}/policies`.

use serde::{Deserialize, Serialize};

use crate::Policy;

/// A page of policies.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Policies {
    pub policies: Vec<Policy>,
    /// Pass this as `page_token` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}
