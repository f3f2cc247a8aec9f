//! The canary: a known plaintext encrypted under a KEK. Decrypting it proves that the KEK is
//! correct and the HSM works.
//!
//! The format is `iv 12 or 16 | ciphertext | tag 16`, using AES-256-GCM with the KEK's ID in the
//! AAD.

use crate::{CryptographicFailure, GcmCiphertext, SecretBytes, cipher::gcm};

const BYTES: &[u8; 32] = b"strongroom kek canary, version 1";

/// Returns the fixed plaintext that is encrypted under each KEK to make its test ciphertext
/// (canary). It is not secret.
pub fn plaintext() -> SecretBytes {
    SecretBytes::from_zeroizing(BYTES.to_vec().into())
}

/// Splits a KEK's encrypted test value (canary) into its IV and ciphertext. Returns `None` if the
/// length is invalid.
pub fn parse(canary: &[u8]) -> Option<GcmCiphertext> {
    GcmCiphertext::from_bytes(BYTES.len(), canary)
}

/// Returns the AAD of a KEK's test ciphertext (canary): a fixed label, a zero byte and the KEK's
/// ID.
pub fn aad(kek: &[u8; 16]) -> Vec<u8> {
    [&b"strongroom.canary.v1\0"[..], kek].concat()
}

/// Returns whether the decrypted bytes equal the canary's known plaintext.
pub fn matches_plaintext(opened: &SecretBytes) -> bool {
    opened.expose(|bytes| bytes == BYTES)
}

/// Verifies a plaintext KEK by decrypting its known test ciphertext (canary) in software. Used for
/// KEKs that were unwrapped with an offline recovery key rather than in an HSM.
pub fn check(kek: &SecretBytes, id: &[u8; 16], canary: &[u8]) -> Result<(), CryptographicFailure> {
    let canary = parse(canary).ok_or(CryptographicFailure)?;
    let opened = gcm::open_sealed(kek, &aad(id), &canary)?;
    if matches_plaintext(&opened) { Ok(()) } else { Err(CryptographicFailure) }
}
