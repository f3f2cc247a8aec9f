//! RSA and ECDSA signatures with parameters that no [`Scheme`] has.

use model_types::{Algorithm, Encoding, Family, HashFunction, SaltLength, Scheme};

use super::rsa_ffi::{Padding, RsaHandle};
use super::{Key, PublicKey, SigningInput, ecdsa};
use crate::CryptoError;

/// The bytes that PKCS#1 v1.5 padding needs.
const PKCS1_OVERHEAD: usize = 11;

/// A digest to sign, with the parameters of its signature.
#[derive(Clone, Copy, Debug)]
pub struct DigestInput<'a> {
    pub digest: &'a [u8],
    /// Replaces the hash function of `scheme`. With `None`, `digest` is a PKCS#1 `DigestInfo`.
    pub hash: Option<HashFunction>,
    pub scheme: Scheme,
    pub salt: SaltLength,
    pub encoding: Encoding,
}

pub(super) enum Prepared {
    Rsa(Padding),
    /// The curve's default scheme, and the digest resized for it.
    Ecdsa(Scheme, Vec<u8>),
}

impl DigestInput<'_> {
    pub(super) fn prepare(self, algorithm: Algorithm) -> Result<Prepared, CryptoError> {
        let unsupported =
            CryptoError::Unsupported { algorithm, operation: "sign this input with this scheme" };
        if !algorithm.signing_schemes().contains(&self.scheme)
            || self.hash.is_some_and(|hash| hash.bytes() != self.digest.len())
        {
            return Err(unsupported);
        }
        let size = usize::from(algorithm.material().bytes);
        let fits = |what, got, max| {
            if got <= max { Ok(()) } else { Err(CryptoError::TooLong { what, got, max }) }
        };
        Ok(match (algorithm.family(), self.hash, self.scheme.is_pss()) {
            (Family::Rsa, Some(hash), true) => {
                if let SaltLength::Bytes(bytes) = self.salt {
                    fits("the salt", bytes.into(), size - hash.bytes() - 2)?;
                }
                Prepared::Rsa(Padding::Pss(hash, self.salt))
            }
            (Family::Rsa, Some(hash), false) => Prepared::Rsa(Padding::Pkcs1(hash)),
            (Family::Rsa, None, false) => {
                fits("the input", self.digest.len(), size - PKCS1_OVERHEAD)?;
                Prepared::Rsa(Padding::Pkcs1Encoded)
            }
            (Family::Ecdsa, Some(_), _) => {
                let scheme = algorithm.signing_schemes()[0];
                let length = scheme.digest().ok_or(unsupported)?.bytes();
                Prepared::Ecdsa(scheme, ecdsa::resize_digest(self.digest, length))
            }
            _ => return Err(unsupported),
        })
    }
}

impl Key {
    /// Signs a digest with an RSA or ECDSA key.
    pub fn sign_digest(&self, input: DigestInput<'_>) -> Result<Vec<u8>, CryptoError> {
        match input.prepare(self.algorithm)? {
            Prepared::Rsa(padding) => {
                let signature = self.rsa_handle().and_then(|key| key.sign(padding, input.digest));
                signature.ok_or(CryptoError::Library("sign"))
            }
            Prepared::Ecdsa(scheme, digest) => {
                self.sign(scheme, SigningInput::Digest(&digest), &[], input.encoding)
            }
        }
    }
}

impl PublicKey {
    /// Verifies a signature that [`Key::sign_digest`] could have made.
    #[must_use]
    pub fn verify_digest(&self, input: DigestInput<'_>, signature: &[u8]) -> bool {
        match input.prepare(self.algorithm) {
            Ok(Prepared::Rsa(padding)) => RsaHandle::public(self.raw())
                .is_some_and(|key| key.verify(padding, input.digest, signature)),
            Ok(Prepared::Ecdsa(scheme, digest)) => {
                self.verify(scheme, SigningInput::Digest(&digest), &[], input.encoding, signature)
            }
            Err(_) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pss(scheme: Scheme, salt: SaltLength, digest: &[u8]) -> DigestInput<'_> {
        let hash = scheme.digest().map(model_types::HashAlgorithm::function);
        DigestInput { digest, hash, scheme, salt, encoding: Encoding::Raw }
    }

    impl Key {
        fn sign_pss(
            &self,
            scheme: Scheme,
            salt: SaltLength,
            input: SigningInput<'_>,
        ) -> Result<Vec<u8>, CryptoError> {
            self.sign_digest(pss(scheme, salt, input.digest(scheme).unwrap().as_ref()))
        }
    }

    impl PublicKey {
        fn verify_pss(
            &self,
            scheme: Scheme,
            salt: SaltLength,
            input: SigningInput<'_>,
            signature: &[u8],
        ) -> bool {
            self.verify_digest(pss(scheme, salt, input.digest(scheme).unwrap().as_ref()), signature)
        }
    }

    #[test]
    fn a_signature_verifies_only_with_its_hash_function() {
        let rsa = [Scheme::RsaPssSha256, Scheme::RsaPkcs1Sha256].map(|it| (Algorithm::Rsa2048, it));
        let ecdsa =
            [Algorithm::EcdsaP256, Algorithm::EcdsaP521].map(|it| (it, Scheme::EcdsaSha256));
        for (algorithm, scheme) in rsa.into_iter().chain(ecdsa) {
            let key = Key::generate(algorithm).unwrap();
            let digests: Vec<_> = HashFunction::ALL
                .iter()
                .map(|it| (*it, crate::evp::digest(*it, b"m").unwrap()))
                .collect();
            let inputs = digests.iter().map(|(hash, digest)| DigestInput {
                hash: Some(*hash),
                ..pss(scheme, SaltLength::Auto, digest)
            });
            for input in inputs.clone() {
                let signature = key.sign_digest(input).unwrap();
                for tried in inputs.clone() {
                    let is_valid = key.public().unwrap().verify_digest(tried, &signature);
                    assert_eq!(
                        is_valid,
                        tried.hash == input.hash,
                        "{algorithm} {input:?} {tried:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn a_signature_verifies_only_with_its_salt_length_or_auto() {
        let key = Key::generate(Algorithm::Rsa2048).unwrap();
        let input = SigningInput::Message(b"m");
        let public = key.public().unwrap();
        for (scheme, hash) in
            [(Scheme::RsaPssSha256, 32), (Scheme::RsaPssSha384, 48), (Scheme::RsaPssSha512, 64)]
        {
            let longest = 254 - hash;
            let salts = [
                (SaltLength::Hash, hash),
                (SaltLength::Auto, longest),
                (SaltLength::Bytes(0), 0),
                (SaltLength::Bytes(20), 20),
                (SaltLength::Bytes(longest), longest),
            ];
            for (salt, bytes) in salts {
                let signature = key.sign_pss(scheme, salt, input).unwrap();
                for (tried, tried_bytes) in salts {
                    let expected = tried == SaltLength::Auto || tried_bytes == bytes;
                    assert_eq!(
                        public.verify_pss(scheme, tried, input, &signature),
                        expected,
                        "{scheme} {salt} {tried}"
                    );
                }
                assert_eq!(
                    public.verify(scheme, input, b"", Encoding::Raw, &signature),
                    bytes == hash
                );
                assert!(!public.verify_pss(scheme, salt, SigningInput::Message(b"n"), &signature));
                assert!(!public.verify_pss(scheme, salt, input, &signature[1..]));
                assert!(!public.verify_pss(scheme, salt, input, &[]));
            }
            let too_long = CryptoError::TooLong {
                what: "the salt",
                got: usize::from(longest) + 1,
                max: longest.into(),
            };
            assert_eq!(key.sign_pss(scheme, SaltLength::Bytes(longest + 1), input), Err(too_long));
        }
    }

    #[test]
    fn other_and_damaged_keys_fail() {
        let scheme = Scheme::RsaPssSha256;
        let salt = SaltLength::Auto;
        let input = SigningInput::Message(b"m");
        assert!(Key::generate(Algorithm::Ed25519).unwrap().sign_pss(scheme, salt, input).is_err());
        assert!(
            Key::new(Algorithm::Rsa2048, crate::SecretBytes::random(9).unwrap())
                .sign_pss(scheme, salt, input)
                .is_err()
        );
        assert!(
            !PublicKey::new(Algorithm::Rsa2048, Vec::new())
                .verify_pss(scheme, salt, input, &[0; 256])
        );
    }
}
