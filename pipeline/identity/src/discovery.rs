//! The discovery document of an OIDC provider.

use crate::error::IssuerConfigError;
use crate::json;

const URL_MAX: usize = 2_048;

/// Checks that a discovery document is for `issuer`, and returns its `jwks_uri`. The caller must
/// check that it may connect to that URL.
pub fn jwks_uri(discovery: &[u8], issuer: &str) -> Result<String, IssuerConfigError> {
    let document = json::object(discovery).ok_or(IssuerConfigError::InvalidDiscovery)?;
    if document["issuer"].as_str().ok_or(IssuerConfigError::InvalidDiscovery)? != issuer {
        return Err(IssuerConfigError::IssuerMismatch);
    }
    let may_be_url = |text: &&str| {
        (1..=URL_MAX).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic())
    };
    document["jwks_uri"]
        .as_str()
        .filter(may_be_url)
        .map(str::to_owned)
        .ok_or(IssuerConfigError::InvalidDiscovery)
}
