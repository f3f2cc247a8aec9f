//! Generates bearer tokens of the form `<prefix>.<id>.<secret>`. The state stores only their
//! SHA-256 digest.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model_types::TokenId;
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use crate::{EntropyError, Environment};

/// The text of a new token, its id and the digest that the state keeps.
#[derive(Debug)]
pub struct MintedToken {
    pub id: TokenId,
    pub text: Zeroizing<String>,
    pub digest: [u8; 32],
}

/// Makes a token's text: a prefix that secret scanners can look for, the id, 256 random bits, and
/// `tail`.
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
