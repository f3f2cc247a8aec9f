//! Hash functions, length-prefixed hashing and constant-time comparison.

use std::fmt;

use aws_lc_rs::digest;
use model_types::HashAlgorithm;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

/// Returns the digest of `message` under the given hash algorithm.
pub fn hash(algorithm: HashAlgorithm, message: &[u8]) -> Vec<u8> {
    digest::digest(function(algorithm), message).as_ref().to_vec()
}

/// Hashes a message incrementally.
pub struct Hasher(digest::Context);

impl Hasher {
    pub fn new(algorithm: HashAlgorithm) -> Self {
        Self(digest::Context::new(function(algorithm)))
    }

    pub fn update(&mut self, piece: &[u8]) {
        self.0.update(piece);
    }

    pub fn finish(self) -> Vec<u8> {
        self.0.finish().as_ref().to_vec()
    }
}

impl fmt::Debug for Hasher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Hasher").field(self.0.algorithm()).finish()
    }
}

pub(crate) fn function(algorithm: HashAlgorithm) -> &'static digest::Algorithm {
    match algorithm {
        HashAlgorithm::Sha256 => &digest::SHA256,
        HashAlgorithm::Sha384 => &digest::SHA384,
        HashAlgorithm::Sha512 => &digest::SHA512,
        HashAlgorithm::Sha3_256 => &digest::SHA3_256,
        HashAlgorithm::Sha3_384 => &digest::SHA3_384,
        HashAlgorithm::Sha3_512 => &digest::SHA3_512,
    }
}

pub fn sha256(bytes: &[u8]) -> [u8; 32] {
    Sha256::digest(bytes).into()
}

/// Hashes several length-prefixed parts, so that ("ab", "c") and ("a", "bc") give different
/// digests.
pub fn sha256_parts(parts: &[&[u8]]) -> [u8; 32] {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    hash.finalize().into()
}

/// Compares two byte strings in constant time. Timing depends only on their lengths.
#[must_use]
pub fn equal(ours: &[u8], theirs: &[u8]) -> bool {
    ours.ct_eq(theirs).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sha256_matches_fips_180() {
        assert_eq!(
            hex::encode(sha256(b"abc")),
            "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
        );
    }

    #[test]
    fn part_boundaries_affect_the_digest() {
        assert_ne!(sha256_parts(&[b"ab", b"c"]), sha256_parts(&[b"a", b"bc"]));
        assert!(equal(b"same", b"same"));
        assert!(!equal(b"same", b"sama"));
        assert!(!equal(b"same", b"sam"));
    }

    #[test]
    fn one_shot_and_incremental_hashes_match_fips_vectors() {
        let known = [
            "ba7816bf8f01cfea414140de5dae2223",
            "cb00753f45a35e8bb5a03d699ac65007",
            "ddaf35a193617abacc417349ae204131",
            "3a985da74fe225b2045c172d6bd390bd",
            "ec01498288516fc926459f58e2c6ad8d",
            "b751850b1a57168a5693cd924b6b096e",
        ];
        assert_eq!(HashAlgorithm::ALL.len(), known.len());
        for (&algorithm, start) in HashAlgorithm::ALL.iter().zip(known) {
            let digest = hash(algorithm, b"abc");
            assert_eq!(
                (hex::encode(&digest[..16]), digest.len()),
                (start.into(), algorithm.bytes())
            );
            let mut hasher = Hasher::new(algorithm);
            for piece in ["a", "", "bc"] {
                hasher.update(piece.as_bytes());
            }
            assert_eq!(hasher.finish(), digest);
        }
    }
}
