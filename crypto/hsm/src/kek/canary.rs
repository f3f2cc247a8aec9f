//! Verifies a KEK in an HSM slot by decrypting its canary, a known test ciphertext
//! (`crypto::canary`).

use crate::contract::Session;
use crate::fault::Fault;
use crate::keys::KekId;

pub(crate) use crypto::canary::{matches_plaintext, parse, plaintext};

pub(crate) fn aad(kek: KekId) -> Vec<u8> {
    crypto::canary::aad(&kek.0)
}

/// Returns whether the KEK decrypts its known test ciphertext (canary). If none is given, tests an
/// encrypt and decrypt round trip instead.
pub(crate) fn verify_kek(
    session: &mut dyn Session,
    kek: KekId,
    canary: Option<&[u8]>,
) -> Result<bool, Fault> {
    let aad = aad(kek);
    let opened = if let Some(canary) = canary {
        let Some(canary) = parse(canary) else { return Ok(false) };
        session.unwrap(kek, &canary, &aad)
    } else {
        let fresh = session.wrap(kek, &plaintext(), &aad)?;
        session.unwrap(kek, &fresh, &aad)
    };
    match opened {
        Ok(opened) if matches_plaintext(&opened) => Ok(true),
        Ok(_) => Err(Fault::Mismatch("it decrypted the KEK's canary to wrong bytes")),
        Err(Fault::DecryptFailed(_)) => Ok(false),
        Err(other) => Err(other),
    }
}
