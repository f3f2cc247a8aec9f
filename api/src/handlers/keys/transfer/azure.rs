//! The key transfer blob (`.byok` file) that Azure Key Vault imports.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model_types::Scheme;
use model_types::limits::AZURE_KID_MAX;
use model_types::text::is_plain_line;
use serde_json::json;

use crate::problem::ApiError;

const SCHEME: Scheme = Scheme::RsaAesKwpSha1;

/// Checks a request for a transfer blob, and returns the scheme to wrap with.
pub(super) fn scheme(kid: &str, requested: Option<Scheme>) -> Result<Scheme, ApiError> {
    if !(1..=AZURE_KID_MAX).contains(&kid.len()) || !is_plain_line(kid) {
        let message = format!("`azure_kid` must be one line of 1 to {AZURE_KID_MAX} bytes");
        return Err(ApiError::invalid(message));
    }
    if requested.is_some_and(|scheme| scheme != SCHEME) {
        return Err(ApiError::invalid(format!("with `azure_kid`, `scheme` must be {SCHEME}")));
    }
    Ok(SCHEME)
}

pub(super) fn transfer_blob(kid: &str, wrapped: &[u8]) -> Vec<u8> {
    let blob = json!({
        "schema_version": "1.0.0",
        "header": {"kid": kid, "alg": "dir", "enc": "CKM_RSA_AES_KEY_WRAP"},
        "ciphertext": URL_SAFE_NO_PAD.encode(wrapped),
        "generator": concat!("Strongroom ", env!("CARGO_PKG_VERSION")),
    });
    blob.to_string().into_bytes()
}
