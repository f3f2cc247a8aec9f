//! The format of a KEK that is wrapped to one RSA public key.
//!
//! ```text
//! hash u8 (1: SHA-1, 2: SHA-256; MGF1 with the same, empty label) | RSA-OAEP ciphertext
//! ```
//!
//! KEKs are wrapped with SHA-1 as the OAEP hash, because the recipient may be SoftHSM 2.6, which
//! supports nothing else. This is safe, since OAEP does not depend on collision resistance. Both
//! hashes are accepted when unwrapping. SoftHSM also requires an empty OAEP label, so a wrapped KEK
//! is bound to its context by the signed record that contains it.
//!
//! This module also implements wrapping in software, for the embedded token and recovery kits.

use std::fmt;

use aws_lc_rs::encoding::{AsDer, Pkcs8V1Der, PublicKeyX509Der};
use aws_lc_rs::rsa::{
    KeySize, OAEP_SHA1_MGF1SHA1, OAEP_SHA256_MGF1SHA256, OaepAlgorithm, OaepPrivateDecryptingKey,
    OaepPublicEncryptingKey, PrivateDecryptingKey, PublicEncryptingKey,
};
use zeroize::Zeroizing;

use crate::{CryptoError, CryptographicFailure, SecretBytes};

/// The minimum size of a recipient's RSA key.
const BITS_MIN: usize = 3072;

/// The hash used for RSA-OAEP and MGF1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OaepHash {
    Sha1,
    Sha256,
}

/// Encodes a wrapped KEK from its OAEP hash and ciphertext.
pub fn assemble(hash: OaepHash, ciphertext: &[u8]) -> Vec<u8> {
    let byte = match hash {
        OaepHash::Sha1 => 1,
        OaepHash::Sha256 => 2,
    };
    [&[byte], ciphertext].concat()
}

/// Splits a wrapped KEK into its OAEP hash and ciphertext.
pub fn parse(wrapped: &[u8]) -> Result<(OaepHash, &[u8]), CryptoError> {
    let hash = match wrapped.first() {
        Some(1) => OaepHash::Sha1,
        Some(2) => OaepHash::Sha256,
        Some(_) => return Err(CryptoError::Malformed("a wrapped KEK that names an unknown hash")),
        None => return Err(CryptoError::Malformed("an empty wrapped KEK")),
    };
    Ok((hash, &wrapped[1..]))
}

/// Wraps a KEK to an RSA `SubjectPublicKeyInfo` of at least 3072 bits. Uses OAEP with SHA-1, which
/// every recipient supports.
pub fn wrap(recipient: &[u8], kek: &SecretBytes) -> Result<Vec<u8>, CryptoError> {
    wrap_with(OaepHash::Sha1, recipient, kek)
}

/// Like [`wrap`], but with an OAEP hash that the recipient is known to support.
pub fn wrap_with(
    hash: OaepHash,
    recipient: &[u8],
    kek: &SecretBytes,
) -> Result<Vec<u8>, CryptoError> {
    let invalid_key = || CryptoError::Malformed("the recipient's RSA key");
    let public = PublicEncryptingKey::from_der(recipient).map_err(|_| invalid_key())?;
    if public.key_size_bits() < BITS_MIN {
        return Err(invalid_key());
    }
    let public = OaepPublicEncryptingKey::new(public).map_err(|_| invalid_key())?;
    let mut buffer = vec![0; public.ciphertext_size()];
    let ciphertext = kek
        .expose(|kek| public.encrypt(algorithm(hash), kek, &mut buffer, None))
        .map_err(|_| invalid_key())?;
    Ok(assemble(hash, ciphertext))
}

fn algorithm(hash: OaepHash) -> &'static OaepAlgorithm {
    match hash {
        OaepHash::Sha1 => &OAEP_SHA1_MGF1SHA1,
        OaepHash::Sha256 => &OAEP_SHA256_MGF1SHA256,
    }
}

/// An in-memory RSA-3072 private key that is used only to unwrap KEKs.
pub struct PrivateKey {
    key: OaepPrivateDecryptingKey,
    public: Vec<u8>,
    pkcs8: SecretBytes,
}

impl PrivateKey {
    pub fn generate() -> Result<Self, CryptoError> {
        let failed = |_| CryptoError::Malformed("a fresh RSA key");
        let key = PrivateDecryptingKey::generate(KeySize::Rsa3072).map_err(failed)?;
        let der: Pkcs8V1Der<'_> = key.as_der().map_err(failed)?;
        let pkcs8 = SecretBytes::from_zeroizing(Zeroizing::new(der.as_ref().to_vec()));
        Self::from_pkcs8(pkcs8)
    }

    pub fn from_pkcs8(pkcs8: SecretBytes) -> Result<Self, CryptoError> {
        let malformed = || CryptoError::Malformed("the RSA key (PKCS#8)");
        let key = pkcs8.expose(PrivateDecryptingKey::from_pkcs8).map_err(|_| malformed())?;
        let der: PublicKeyX509Der<'_> = key.public_key().as_der().map_err(|_| malformed())?;
        let public = der.as_ref().to_vec();
        let key = OaepPrivateDecryptingKey::new(key).map_err(|_| malformed())?;
        Ok(Self { key, public, pkcs8 })
    }

    /// Returns the public key as a DER `SubjectPublicKeyInfo`.
    pub fn public(&self) -> &[u8] {
        &self.public
    }

    pub fn pkcs8(&self) -> &SecretBytes {
        &self.pkcs8
    }

    /// Unwraps a KEK that was wrapped to this key.
    pub fn open(&self, wrapped: &[u8]) -> Result<SecretBytes, CryptographicFailure> {
        let (hash, ciphertext) = parse(wrapped).map_err(|_| CryptographicFailure)?;
        let mut length = 0;
        let opened = SecretBytes::fill(self.key.min_output_size(), |buffer| {
            let opened = self.key.decrypt(algorithm(hash), ciphertext, buffer, None);
            opened.map(|kek| length = kek.len()).map_err(|_| CryptographicFailure)
        })?;
        opened.expose(|bytes| {
            SecretBytes::fill(length, |kek| {
                kek.copy_from_slice(&bytes[..length]);
                Ok(())
            })
        })
    }
}

impl fmt::Debug for PrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PrivateKey(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrapped_kek_opens_with_its_key_and_with_no_other() {
        let ours = PrivateKey::generate().unwrap();
        let theirs = PrivateKey::generate().unwrap();
        let kek = SecretBytes::random(32).unwrap();
        let with_sha256 = wrap_with(OaepHash::Sha256, ours.public(), &kek).unwrap();
        assert!(ours.open(&with_sha256).unwrap().ct_eq(&kek));
        let wrapped = wrap(ours.public(), &kek).unwrap();
        assert!(ours.open(&wrapped).unwrap().ct_eq(&kek));
        assert!(theirs.open(&wrapped).is_err());
        let again = PrivateKey::from_pkcs8(SecretBytes::from_zeroizing(Zeroizing::new(
            ours.pkcs8().expose(<[u8]>::to_vec),
        )));
        assert!(again.unwrap().open(&wrapped).unwrap().ct_eq(&kek));
        for at in [0, 1, 200, wrapped.len() - 1] {
            let mut damaged = wrapped.clone();
            damaged[at] ^= 0x40;
            assert!(ours.open(&damaged).is_err(), "byte {at}");
        }
        assert!(ours.open(&wrapped[..wrapped.len() - 1]).is_err());
        assert!(ours.open(&[]).is_err());
        assert_eq!(format!("{ours:?}"), "PrivateKey(..)");
    }

    #[test]
    fn rsa_2048_recipient_is_rejected() {
        let small = PrivateDecryptingKey::generate(KeySize::Rsa2048).unwrap().public_key();
        let small: PublicKeyX509Der<'_> = small.as_der().unwrap();
        let kek = SecretBytes::random(32).unwrap();
        assert!(wrap(small.as_ref(), &kek).is_err());
        assert!(wrap(b"no key", &kek).is_err());
    }
}
