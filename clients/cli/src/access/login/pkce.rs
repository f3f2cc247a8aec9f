//! Proof Key for Code Exchange (RFC 7636).

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use crate::CliError;

/// 256 random bits, for a verifier, a state or a nonce.
pub(super) fn random() -> Result<String, CliError> {
    let mut bytes = [0; 32];
    crypto::random(&mut bytes).map_err(CliError::local)?;
    Ok(URL_SAFE_NO_PAD.encode(bytes))
}

/// Computes the PKCE code challenge with the `S256` method.
pub(super) fn challenge(verifier: &str) -> String {
    URL_SAFE_NO_PAD.encode(crypto::sha256(verifier.as_bytes()))
}
