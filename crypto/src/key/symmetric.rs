//! Symmetric operations other than encryption: HMAC, HKDF and AES key wrap with padding (RFC 5649).

use aws_lc_rs::key_wrap::{AES_128, AES_256, AesKek, KeyWrapPadded};
use aws_lc_rs::{hkdf, hmac};
use model_types::Algorithm;
use zeroize::Zeroizing;

use super::{DAMAGED, lookup, secret};
use crate::{CryptoError, SecretBytes};

/// The maximum output length of HKDF-SHA-256: 255 blocks.
const DERIVED_MAX: usize = 255 * 32;
/// The AES-KWP block size. The input is padded to a multiple of it, and the output is one block
/// longer.
const SEMIBLOCK: usize = 8;

pub(super) fn hmac_key(algorithm: Algorithm, key: &[u8]) -> Option<hmac::Key> {
    let hashes = [
        (Algorithm::HmacSha224, hmac::HMAC_SHA224),
        (Algorithm::HmacSha256, hmac::HMAC_SHA256),
        (Algorithm::HmacSha384, hmac::HMAC_SHA384),
        (Algorithm::HmacSha512, hmac::HMAC_SHA512),
    ];
    Some(hmac::Key::new(lookup(&hashes, &algorithm)?, key))
}

pub(super) fn derive(
    key: &SecretBytes,
    context: &[u8],
    bytes: usize,
) -> Result<SecretBytes, CryptoError> {
    struct Length(usize);

    impl hkdf::KeyType for Length {
        fn len(&self) -> usize {
            self.0
        }
    }

    if bytes > DERIVED_MAX {
        return Err(CryptoError::TooLong { what: "the derived key", got: bytes, max: DERIVED_MAX });
    }
    let extracted = key.expose(|key| hkdf::Salt::new(hkdf::HKDF_SHA256, &[]).extract(key));
    SecretBytes::fill(bytes, |derived| extracted.expand(&[context], Length(bytes))?.fill(derived))
        .map_err(|_| CryptoError::Library("derive"))
}

pub(super) fn wrap(key: &SecretBytes, material: &SecretBytes) -> Result<Vec<u8>, CryptoError> {
    if material.is_empty() {
        return Err(CryptoError::Malformed("key material of 0 bytes"));
    }
    let key = wrapping_key(key).ok_or(DAMAGED)?;
    let mut wrapped = vec![0; material.len().next_multiple_of(SEMIBLOCK) + SEMIBLOCK];
    material
        .expose(|material| key.wrap_with_padding(material, &mut wrapped).map(drop))
        .map_err(|_| CryptoError::Library("wrap"))?;
    Ok(wrapped)
}

pub(super) fn unwrap(key: &SecretBytes, wrapped: &[u8]) -> Option<SecretBytes> {
    let mut padded = Zeroizing::new(vec![0; wrapped.len()]);
    let material = wrapping_key(key)?.unwrap_with_padding(wrapped, &mut padded).ok()?;
    Some(secret(material))
}

fn wrapping_key(key: &SecretBytes) -> Option<AesKek> {
    let cipher = if key.len() == 16 { &AES_128 } else { &AES_256 };
    key.expose(|key| AesKek::new(cipher, key)).ok()
}
