//! The key derivation functions that KMIP clients choose from.

use std::num::NonZeroU32;

use aws_lc_rs::error::Unspecified;
use aws_lc_rs::{digest, hkdf, hmac, pbkdf2};
use serde::{Deserialize, Serialize};

use crate::{CryptoError, SecretBytes};

/// The most HMAC computations that one PBKDF2 derivation may need, which take about a second.
const PBKDF2_WORK_MAX: usize = 2_000_000;

/// A key derivation function with its parameters.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Kdf {
    pub method: KdfMethod,
    pub hash: KdfHash,
    /// The length of the output.
    pub bytes: usize,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum KdfMethod {
    /// RFC 8018, with the key as the password.
    Pbkdf2 { salt: Vec<u8>, iterations: NonZeroU32 },
    /// RFC 5869.
    Hkdf { salt: Vec<u8>, info: Vec<u8> },
    /// The hash of the key, truncated.
    Hash,
    /// NIST SP 800-108 with HMAC, and a 32-bit counter before the fixed input.
    Counter { fixed_input: Vec<u8> },
}

#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum KdfHash {
    Sha1,
    Sha256,
    Sha384,
    Sha512,
}

struct Length(usize);

impl hkdf::KeyType for Length {
    fn len(&self) -> usize {
        self.0
    }
}

impl KdfHash {
    fn algorithms(self) -> (hkdf::Algorithm, pbkdf2::Algorithm) {
        match self {
            Self::Sha1 => (hkdf::HKDF_SHA1_FOR_LEGACY_USE_ONLY, pbkdf2::PBKDF2_HMAC_SHA1),
            Self::Sha256 => (hkdf::HKDF_SHA256, pbkdf2::PBKDF2_HMAC_SHA256),
            Self::Sha384 => (hkdf::HKDF_SHA384, pbkdf2::PBKDF2_HMAC_SHA384),
            Self::Sha512 => (hkdf::HKDF_SHA512, pbkdf2::PBKDF2_HMAC_SHA512),
        }
    }
}

impl Kdf {
    /// Checks the output length and the amount of work against their limits.
    pub fn check(&self) -> Result<(), CryptoError> {
        let block = self.hash.algorithms().0.hmac_algorithm().digest_algorithm().output_len();
        let max = match self.method {
            KdfMethod::Hash => block,
            KdfMethod::Pbkdf2 { iterations, .. } => {
                let blocks = PBKDF2_WORK_MAX / iterations.get() as usize;
                if blocks == 0 {
                    return Err(CryptoError::Malformed("an iteration count above 2,000,000"));
                }
                blocks.min(255) * block
            }
            KdfMethod::Hkdf { .. } | KdfMethod::Counter { .. } => 255 * block,
        };
        match self.bytes {
            0 => Err(CryptoError::Malformed("a derived key of 0 bytes")),
            got if got > max => Err(CryptoError::TooLong { what: "the derived key", got, max }),
            _ => Ok(()),
        }
    }

    /// Derives key material. PBKDF2 is slow, so call this only where blocking is allowed.
    pub fn derive(&self, key: &SecretBytes) -> Result<SecretBytes, CryptoError> {
        self.check()?;
        let derived =
            SecretBytes::fill(self.bytes, |output| key.expose(|key| self.fill(key, output)));
        derived.map_err(|_| CryptoError::Library("derive"))
    }

    fn fill(&self, key: &[u8], output: &mut [u8]) -> Result<(), Unspecified> {
        let (hkdf, pbkdf2) = self.hash.algorithms();
        let hash = hkdf.hmac_algorithm().digest_algorithm();
        match &self.method {
            KdfMethod::Pbkdf2 { salt, iterations } => {
                pbkdf2::derive(pbkdf2, *iterations, salt, key, output);
            }
            KdfMethod::Hkdf { salt, info } => {
                hkdf::Salt::new(hkdf, salt)
                    .extract(key)
                    .expand(&[info], Length(self.bytes))?
                    .fill(output)?;
            }
            KdfMethod::Hash => {
                output.copy_from_slice(&digest::digest(hash, key).as_ref()[..self.bytes]);
            }
            KdfMethod::Counter { fixed_input } => {
                let key = hmac::Key::new(hkdf.hmac_algorithm(), key);
                for (counter, block) in (1_u32..).zip(output.chunks_mut(hash.output_len())) {
                    let mac = hmac::sign(&key, &[&counter.to_be_bytes()[..], fixed_input].concat());
                    block.copy_from_slice(&mac.as_ref()[..block.len()]);
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // The PyKMIP tests compare the outputs with an independent implementation.
    #[test]
    fn the_output_length_and_the_work_are_limited() {
        let pbkdf2 = |iterations| KdfMethod::Pbkdf2 {
            salt: vec![1],
            iterations: NonZeroU32::new(iterations).unwrap(),
        };
        let cases = [
            (KdfMethod::Hash, 32, true),
            (KdfMethod::Hash, 33, false),
            (KdfMethod::Hash, 0, false),
            (pbkdf2(2_000_000), 32, true),
            (pbkdf2(2_000_000), 33, false),
            (pbkdf2(2_000_001), 16, false),
            (KdfMethod::Counter { fixed_input: Vec::new() }, 255 * 32 + 1, false),
        ];
        for (method, bytes, is_valid) in cases {
            let kdf = Kdf { method, hash: KdfHash::Sha256, bytes };
            assert_eq!(kdf.check().is_ok(), is_valid, "{kdf:?}");
        }
    }
}
