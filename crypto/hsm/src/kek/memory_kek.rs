//! A KEK held in process memory. Used by the embedded token, and for PKCS#11 devices that lack
//! AES-GCM.

use aes_gcm::Aes256Gcm;
use aes_gcm::aead::{AeadInOut, KeyInit};
use crypto::kek_wrap;
use crypto::{Aes256Gcm16, GcmCiphertext, SecretBytes};

use crate::error::HsmError;
use crate::fault::Fault;
use crate::keys::{GeneratedKek, KekId};
use crate::{kek::canary, spki};

const IV_LEN: usize = 12;
const TAG_LEN: usize = 16;

/// An in-memory KEK, zeroized on drop.
pub(crate) struct MemoryKek {
    cipher: Aes256Gcm,
    /// Decrypts keys wrapped by HSMs that generate 16-byte IVs.
    iv16_cipher: Aes256Gcm16,
}

impl MemoryKek {
    pub(crate) fn new(key: &SecretBytes) -> Result<Self, HsmError> {
        let invalid_length = |_| HsmError::BadShare("the KEK must be 32 bytes long".to_owned());
        key.expose(|key| {
            Ok(Self {
                cipher: Aes256Gcm::new_from_slice(key).map_err(invalid_length)?,
                iv16_cipher: Aes256Gcm16::new_from_slice(key).map_err(invalid_length)?,
            })
        })
    }

    pub(crate) fn seal(&self, key: &SecretBytes, aad: &[u8]) -> Result<GcmCiphertext, Fault> {
        let device_error = |reason: String| Fault::Permanent(HsmError::Device(reason));
        let mut iv = [0; IV_LEN];
        crypto::random(&mut iv).map_err(|error| device_error(error.to_string()))?;
        let mut ciphertext = Vec::with_capacity(key.len() + TAG_LEN);
        key.expose(|key| ciphertext.extend_from_slice(key));
        let tag = self
            .cipher
            .encrypt_inout_detached((&iv).into(), aad, ciphertext.as_mut_slice().into())
            .map_err(|_| device_error("AES-GCM failed".to_owned()))?;
        ciphertext.extend_from_slice(&tag);
        Ok(GcmCiphertext { iv: iv.to_vec(), ciphertext })
    }

    pub(crate) fn open(&self, sealed: &GcmCiphertext, aad: &[u8]) -> Result<SecretBytes, Fault> {
        let decrypt_failed = || Fault::DecryptFailed("AES-GCM authentication failed".to_owned());
        let length = sealed.ciphertext.len().checked_sub(TAG_LEN).ok_or_else(decrypt_failed)?;
        let (ciphertext, tag) = sealed.ciphertext.split_at(length);
        let tag: &[u8; TAG_LEN] = tag.try_into().expect("the slice has the length of a tag");
        SecretBytes::fill(length, |plaintext| {
            plaintext.copy_from_slice(ciphertext);
            let buffer = plaintext.into();
            let tag = tag.into();
            let decrypted = if let Ok(iv) = <&[u8; IV_LEN]>::try_from(&sealed.iv[..]) {
                self.cipher.decrypt_inout_detached(iv.into(), aad, buffer, tag)
            } else if let Ok(iv) = <&[u8; 16]>::try_from(&sealed.iv[..]) {
                self.iv16_cipher.decrypt_inout_detached(iv.into(), aad, buffer, tag)
            } else {
                return Err(decrypt_failed());
            };
            decrypted.map_err(|_| decrypt_failed())
        })
    }

    /// Verifies this KEK by decrypting `canary`, a known plaintext that was encrypted when the KEK
    /// was generated.
    pub(crate) fn check(&self, kek: KekId, canary: &[u8]) -> Result<(), Fault> {
        let decrypted = canary::parse(canary).map(|canary| self.open(&canary, &canary::aad(kek)));
        match decrypted {
            Some(Ok(decrypted)) if canary::matches_plaintext(&decrypted) => Ok(()),
            _ => Err(Fault::Permanent(HsmError::BadShare(
                "it does not decrypt the canary".to_owned(),
            ))),
        }
    }
}

/// Generates a KEK, wraps it to each recipient's RSA public key, and encrypts a known test value
/// with it for later verification. The plaintext KEK is not retained.
pub(crate) fn generate_kek(
    kek: KekId,
    key: &SecretBytes,
    recipients: &[Vec<u8>],
) -> Result<GeneratedKek, Fault> {
    let shares =
        recipients.iter().map(|recipient| wrap_to(recipient, key)).collect::<Result<_, _>>()?;
    let canary = MemoryKek::new(key)?.seal(&canary::plaintext(), &canary::aad(kek))?;
    Ok(GeneratedKek { shares, canary: canary.to_bytes() })
}

fn wrap_to(recipient: &[u8], key: &SecretBytes) -> Result<Vec<u8>, Fault> {
    spki::rsa_parts(recipient)?;
    kek_wrap::wrap(recipient, key).map_err(|_| Fault::Permanent(HsmError::BadRecipient))
}
