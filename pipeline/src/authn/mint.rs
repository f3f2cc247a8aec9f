//! Generates bearer tokens of the form `<prefix>.<id>.<secret>`. The state stores only their
//! SHA-256 digest.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model_types::TokenId;
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use crate::{EntropyError, Environment};

/// A newly generated bearer token: its secret text, its id, and the SHA-256 digest that is stored
/// in place of the text.
#[derive(Debug)]
pub struct MintedToken {
    pub id: TokenId,
    pub text: Zeroizing<String>,
    pub digest: [u8; 32],
}

/// Generates a bearer token. Its text consists of a fixed prefix that secret scanners can look for,
/// the token id, 256 random bits, and the caller-supplied suffix `tail`.
pub fn mint(
    environment: &Environment,
    prefix: &str,
    tail: &str,
) -> Result<MintedToken, EntropyError> {
    let id = TokenId(environment.random_id()?);
    let secret = Zeroizing::new(URL_SAFE_NO_PAD.encode(environment.random_secret()?.as_slice()));
    let text = Zeroizing::new(format!("{prefix}.{id}.{}{tail}", secret.as_str()));
    let digest = Sha256::digest(text.as_bytes()).into();
    Ok(MintedToken { id, text, digest })
}
