//! Decodes the claims of a JWT without verifying its signature, which is the cluster's job.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Map, Value};

/// Returns the claims, or `None` if `text` is not a JWT.
pub(crate) fn claims(text: &str) -> Option<Map<String, Value>> {
    let [_, claims, _] = text.split('.').collect::<Vec<_>>()[..] else { return None };
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(claims).ok()?).ok()
}

#[cfg(test)]
pub(crate) fn unsigned(claims: &Value) -> String {
    format!("eyJhbGciOiJFUzI1NiJ9.{}.c2ln", URL_SAFE_NO_PAD.encode(claims.to_string()))
}
