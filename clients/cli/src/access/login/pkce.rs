//! Proof Key for Code Exchange (RFC 7636).

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use crate::CliError;

/// Generates 256 random bits as text, for use as a PKCE code verifier, an OAuth `state` or an OIDC
/// `nonce`.
pub(super) fn random() -> Result<String, CliError> {
    let mut bytes = [0; 32];
    crypto::random(&mut bytes).map_err(CliError::local)?;
    Ok(URL_SAFE_NO_PAD.encode(bytes))
}

/// Computes the PKCE code challenge with the `S256` method.
pub(super) fn challenge(verifier: &str) -> String {
    URL_SAFE_NO_PAD.encode(crypto::sha256(verifier.as_bytes()))
}
