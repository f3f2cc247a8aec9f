//! Computes AWS Signature Version 4, and turns key material into the secret of an access key.

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use model_types::AccessKeyKind;
use zeroize::Zeroizing;

use crate::key::Key;

/// The secret that the holder of an access key gets.
pub fn secret_access_key(key: &Key, kind: AccessKeyKind) -> Zeroizing<String> {
    let length = match kind {
        // These bytes encode to 40 characters without padding, as AWS's secrets have.
        AccessKeyKind::Kms => 30,
        // AWS requires 256 random bits, in 43 to 64 characters.
        AccessKeyKind::Xks => 32,
    };
    key.stored().expose(|bytes| STANDARD.encode(&bytes[..bytes.len().min(length)])).into()
}

/// Checks in constant time that `signature` is that of `string_to_sign`.
#[must_use]
pub fn verify(secret: &str, scope: [&str; 4], string_to_sign: &str, signature: &[u8]) -> bool {
    hmac::verify(&signing_key(secret, scope), string_to_sign.as_bytes(), signature).is_ok()
}

/// Returns the signature of `string_to_sign`.
pub fn sign(secret: &str, scope: [&str; 4], string_to_sign: &str) -> Vec<u8> {
    hmac::sign(&signing_key(secret, scope), string_to_sign.as_bytes()).as_ref().to_vec()
}

fn signing_key(secret: &str, scope: [&str; 4]) -> hmac::Key {
    let first =
        hmac::Key::new(hmac::HMAC_SHA256, Zeroizing::new(["AWS4", secret].concat()).as_bytes());
    let derive = |key, part: &str| {
        hmac::Key::new(hmac::HMAC_SHA256, hmac::sign(&key, part.as_bytes()).as_ref())
    };
    scope.into_iter().fold(first, derive)
}
