//! Signatures whose private key is in a PKCS#11 token: what the token must compute, and the check of
//! its result.

use model_types::{Encoding, Family, HashFunction, SaltLength, Scheme};
use serde::{Deserialize, Serialize};

use super::digest_signing::Prepared;
use super::rsa_ffi::Padding;
use super::{DigestInput, PublicKey, ecdsa};
use crate::CryptoError;
use crate::encoding::der;

/// A PKCS#11 mechanism that signs without hashing. Nodes exchange it, so add variants at the end.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum TokenMechanism {
    RsaPkcs1,
    RsaPss { hash: HashFunction, salt_bytes: u16 },
    Ecdsa,
}

/// The arguments of one `C_Sign` call.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct TokenInput {
    pub mechanism: TokenMechanism,
    pub data: Vec<u8>,
}

/// A signature that a token has yet to compute.
#[derive(Debug)]
pub struct PendingSignature {
    public: PublicKey,
    input: TokenInput,
    digest: Vec<u8>,
    hash: Option<HashFunction>,
    scheme: Scheme,
    salt: SaltLength,
    encoding: Encoding,
}

impl PublicKey {
    /// Prepares the signature that [`Key::sign_digest`](super::Key::sign_digest) would make.
    pub fn prepare_signature(
        &self,
        signed: DigestInput<'_>,
    ) -> Result<PendingSignature, CryptoError> {
        let DigestInput { digest, hash, scheme, salt, encoding } = signed;
        let (mechanism, data) = match signed.prepare(self.algorithm)? {
            Prepared::Rsa(Padding::Pkcs1(hash)) => {
                (TokenMechanism::RsaPkcs1, digest_info(hash, digest))
            }
            Prepared::Rsa(Padding::Pkcs1Encoded) => (TokenMechanism::RsaPkcs1, digest.to_vec()),
            Prepared::Rsa(Padding::Pss(hash, salt)) => {
                let hash_bytes = u16::try_from(hash.bytes()).expect("a digest is short");
                let salt_bytes = match salt {
                    SaltLength::Hash => hash_bytes,
                    SaltLength::Auto => self.algorithm.material().bytes - hash_bytes - 2,
                    SaltLength::Bytes(bytes) => bytes,
                };
                (TokenMechanism::RsaPss { hash, salt_bytes }, digest.to_vec())
            }
            Prepared::Ecdsa(_, resized) => (TokenMechanism::Ecdsa, resized),
        };
        Ok(PendingSignature {
            public: self.clone(),
            input: TokenInput { mechanism, data },
            digest: digest.to_vec(),
            hash,
            scheme,
            salt,
            encoding,
        })
    }

    /// Like [`Self::prepare_signature`], for a message and the hash function of `scheme`.
    pub fn prepare_message_signature(
        &self,
        scheme: Scheme,
        message: &[u8],
        encoding: Encoding,
    ) -> Result<PendingSignature, CryptoError> {
        let hash = scheme.digest().ok_or(self.unsupported("sign in a token"))?.function();
        let digest = &crate::evp::digest(hash, message)?;
        let salt = SaltLength::Hash;
        self.prepare_signature(DigestInput { digest, hash: Some(hash), scheme, salt, encoding })
    }
}

impl PendingSignature {
    pub fn public(&self) -> &PublicKey {
        &self.public
    }

    pub fn input(&self) -> &TokenInput {
        &self.input
    }

    /// Encodes the token's output, and returns it only if the public key verifies it. A faulty RSA
    /// signature can reveal the private key.
    pub fn finish(&self, output: &[u8]) -> Option<Vec<u8>> {
        let Self { public, digest, hash, scheme, salt, encoding, .. } = self;
        let size = usize::from(public.algorithm.material().bytes);
        let signature = if public.algorithm.family() == Family::Rsa {
            left_padded(output, size)?
        } else {
            let (r, s) = output.split_at(output.len() / 2);
            let curve = ecdsa::Curve::for_algorithm(public.algorithm)?;
            curve.encode(&left_padded(r, size)?, &left_padded(s, size)?, *encoding)
        };
        let signed =
            DigestInput { digest, hash: *hash, scheme: *scheme, salt: *salt, encoding: *encoding };
        public.verify_digest(signed, &signature).then_some(signature)
    }
}

/// Some tokens leave out the leading zeros of a number.
fn left_padded(number: &[u8], length: usize) -> Option<Vec<u8>> {
    Some([&vec![0; length.checked_sub(number.len())?], number].concat())
}

/// Encodes a `DigestInfo` (RFC 8017, section 9.2).
fn digest_info(hash: HashFunction, digest: &[u8]) -> Vec<u8> {
    let nist = |number: u8| [b"\x60\x86\x48\x01\x65\x03\x04\x02".as_slice(), &[number]].concat();
    let oid = match hash {
        HashFunction::Sha1 => b"\x2b\x0e\x03\x02\x1a".to_vec(),
        HashFunction::Sha256 => nist(1),
        HashFunction::Sha384 => nist(2),
        HashFunction::Sha512 => nist(3),
        HashFunction::Sha224 => nist(4),
        HashFunction::Sha3_224 => nist(7),
        HashFunction::Sha3_256 => nist(8),
        HashFunction::Sha3_384 => nist(9),
        HashFunction::Sha3_512 => nist(10),
    };
    let algorithm = der::sequence(&[&der::element(der::OID, &[&oid]), b"\x05\x00"]);
    der::sequence(&[&algorithm, &der::element(der::OCTET_STRING, &[digest])])
}

#[cfg(test)]
mod tests {
    use model_types::Algorithm;

    use super::*;
    use crate::key::Key;
    use crate::key::tests::key;

    /// Computes what `C_Sign` would.
    fn sign_as_token(key: &Key, TokenInput { mechanism, data }: &TokenInput) -> Vec<u8> {
        let (scheme, hash, salt) = match *mechanism {
            TokenMechanism::RsaPkcs1 => (Scheme::RsaPkcs1Sha256, None, SaltLength::Hash),
            TokenMechanism::RsaPss { hash, salt_bytes } => {
                (Scheme::RsaPssSha256, Some(hash), SaltLength::Bytes(salt_bytes))
            }
            TokenMechanism::Ecdsa => {
                let scheme = key.algorithm().signing_schemes()[0];
                (
                    scheme,
                    scheme.digest().map(model_types::HashAlgorithm::function),
                    SaltLength::Hash,
                )
            }
        };
        key.sign_digest(DigestInput { digest: data, hash, scheme, salt, encoding: Encoding::Raw })
            .unwrap()
    }

    #[test]
    fn only_a_correct_output_becomes_a_signature() {
        for (algorithm, scheme, salt, encoding) in [
            (Algorithm::Rsa2048, Scheme::RsaPkcs1Sha256, SaltLength::Hash, Encoding::Raw),
            (Algorithm::Rsa2048, Scheme::RsaPssSha256, SaltLength::Hash, Encoding::Raw),
            (Algorithm::Rsa2048, Scheme::RsaPssSha256, SaltLength::Auto, Encoding::Raw),
            (Algorithm::EcdsaP256, Scheme::EcdsaSha256, SaltLength::Hash, Encoding::Der),
            (Algorithm::EcdsaP521, Scheme::EcdsaSha512, SaltLength::Hash, Encoding::Jws),
        ] {
            let public = key(algorithm).public().unwrap();
            for hash in HashFunction::ALL.iter().copied() {
                let digest = &crate::evp::digest(hash, b"message").unwrap();
                let signed = DigestInput { digest, hash: Some(hash), scheme, salt, encoding };
                let pending = public.prepare_signature(signed).unwrap();
                let mut output = sign_as_token(key(algorithm), pending.input());
                let signature = pending.finish(&output).unwrap();
                assert!(public.verify_digest(signed, &signature), "{scheme} {hash}");
                output[5] ^= 1;
                for wrong in [&output[..], &[], &[0; 2_000]] {
                    assert_eq!(pending.finish(wrong), None, "{scheme} {hash}");
                }
            }
        }
    }
}
