//! `/v1/issuers`: the identity providers and CAs whose credentials the cluster accepts.

use serde::{Deserialize, Serialize};

use crate::{Extension, Issuer, IssuerOptions, LoginIssuer};

impl Extension for IssuerOptions {
    const FIELD: &'static str = "options";
}

/// A page of issuers.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Issuers {
    pub issuers: Vec<Issuer>,
    /// Pass this as `page_token` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}

/// The issuers that support interactive login.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LoginIssuers(pub Vec<LoginIssuer>);
