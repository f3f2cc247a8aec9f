//! `/v1/namespaces`: namespaces, which isolate tenants from each other.

use serde::{Deserialize, Serialize};

use crate::Namespace;

/// A page of namespaces.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Namespaces {
    pub namespaces: Vec<Namespace>,
    /// Pass this as `page_token` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}
