//! ECDSA (FIPS 186-5), and the private keys of its curves, which ECDH shares.
//!
//! Signatures are randomized. Both `(r, s)` and `(r, n - s)` are valid, but libsecp256k1 and other strict
//! verifiers accept only the lower `s`. So signing always emits that one, and verification accepts both.

use aws_lc_rs::digest::{self, Digest};
use aws_lc_rs::encoding::AsBigEndian;
use aws_lc_rs::signature::{
    self, EcdsaKeyPair, EcdsaSigningAlgorithm, EcdsaVerificationAlgorithm, KeyPair,
    UnparsedPublicKey,
};
use model_types::{Algorithm, Encoding, Scheme};
use zeroize::Zeroizing;

use super::{PublicKey, SigningInput, secret};
use crate::SecretBytes;
use crate::encoding::der::{self, Reader};

pub(super) struct Curve {
    algorithms: &'static [Algorithm],
    /// The hash that AWS-LC's signing and verification algorithms for this curve require.
    hash: &'static digest::Algorithm,
    signing: &'static EcdsaSigningAlgorithm,
    raw: &'static EcdsaVerificationAlgorithm,
    der: &'static EcdsaVerificationAlgorithm,
    /// The group order `n` in hexadecimal, padded to the length of a scalar.
    order: &'static str,
}

static CURVES: [Curve; 4] = [
    Curve {
        algorithms: &[Algorithm::EcdsaP256, Algorithm::EcdhP256],
        hash: &digest::SHA256,
        signing: &signature::ECDSA_P256_SHA256_FIXED_SIGNING,
        raw: &signature::ECDSA_P256_SHA256_FIXED,
        der: &signature::ECDSA_P256_SHA256_ASN1,
        order: "ffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551",
    },
    Curve {
        algorithms: &[Algorithm::EcdsaP384, Algorithm::EcdhP384],
        hash: &digest::SHA384,
        signing: &signature::ECDSA_P384_SHA384_FIXED_SIGNING,
        raw: &signature::ECDSA_P384_SHA384_FIXED,
        der: &signature::ECDSA_P384_SHA384_ASN1,
        order: "ffffffffffffffffffffffffffffffffffffffffffffffffc7634d81f4372ddf58\
                1a0db248b0a77aecec196accc52973",
    },
    Curve {
        algorithms: &[Algorithm::EcdsaP521, Algorithm::EcdhP521],
        hash: &digest::SHA512,
        signing: &signature::ECDSA_P521_SHA512_FIXED_SIGNING,
        raw: &signature::ECDSA_P521_SHA512_FIXED,
        der: &signature::ECDSA_P521_SHA512_ASN1,
        order: "01ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff\
                fa51868783bf2f966b7fcc0148f709a5d03bb5c9b8899c47aebb6fb71e91386409",
    },
    Curve {
        algorithms: &[Algorithm::EcdsaSecp256k1],
        hash: &digest::SHA256,
        signing: &signature::ECDSA_P256K1_SHA256_FIXED_SIGNING,
        raw: &signature::ECDSA_P256K1_SHA256_FIXED,
        der: &signature::ECDSA_P256K1_SHA256_ASN1,
        order: "fffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141",
    },
];

impl Curve {
    pub(super) fn for_algorithm(algorithm: Algorithm) -> Option<&'static Self> {
        CURVES.iter().find(|curve| curve.algorithms.contains(&algorithm))
    }

    pub(super) fn generate(&self) -> Option<SecretBytes> {
        scalar(&EcdsaKeyPair::generate(self.signing).ok()?)
    }

    /// Extracts the scalar from a SEC 1 key. AWS-LC validates its range, and the curve and public
    /// point if present.
    pub(super) fn scalar_from_sec1(&self, sec1: &[u8]) -> Option<SecretBytes> {
        // Check the structure first, because AWS-LC would also accept PKCS#8 and ignore trailing
        // bytes.
        let mut reader = Reader::from_sequence(sec1)?;
        reader.unsigned().and_then(|_version| reader.take(der::OCTET_STRING))?;
        scalar(&EcdsaKeyPair::from_private_key_der(self.signing, sec1).ok()?)
    }

    /// Encodes a signature whose two numbers have the length of a scalar.
    pub(super) fn encode(&self, r: &[u8], s: &[u8], encoding: Encoding) -> Vec<u8> {
        let s = self.low_s(s);
        match encoding {
            Encoding::Raw | Encoding::Jws => [r, &s].concat(),
            Encoding::Der => der::sequence(&[&der::unsigned(r), &der::unsigned(&s)]),
        }
    }

    /// Returns the smaller of `s` and `n - s`. A signature is public, so this need not take constant time.
    fn low_s(&self, s: &[u8]) -> Vec<u8> {
        let mut negated = hex::decode(self.order).expect("the order is hexadecimal");
        let mut borrow = false;
        for (digit, subtrahend) in negated.iter_mut().zip(s).rev() {
            (*digit, borrow) = digit.borrowing_sub(*subtrahend, borrow);
        }
        negated.min(s.to_vec())
    }

    /// Resizes a digest to the length of the hash that AWS-LC requires for this curve, so that
    /// other hashes can be used too.
    fn digest(&self, scheme: Scheme, input: SigningInput<'_>) -> Option<Digest> {
        let resized = resize_digest(input.digest(scheme)?.as_ref(), self.hash.output_len());
        Digest::import_less_safe(&resized, self.hash).ok()
    }
}

/// ECDSA reads only the leftmost bits of a digest, as an integer (FIPS 186-5, 6.4.1). Truncating a
/// longer digest or left-padding a shorter one with zeros preserves that integer.
pub(super) fn resize_digest(digest: &[u8], length: usize) -> Vec<u8> {
    let used = &digest[..digest.len().min(length)];
    [&vec![0; length - used.len()], used].concat()
}

/// Whether the bytes are a DER sequence of two integers, as an ECDSA signature is.
pub fn is_der_signature(bytes: &[u8]) -> bool {
    Reader::from_sequence(bytes).is_some_and(|mut numbers| {
        numbers.take(der::INTEGER).is_some()
            && numbers.take(der::INTEGER).is_some()
            && numbers.is_empty()
    })
}

fn scalar(pair: &EcdsaKeyPair) -> Option<SecretBytes> {
    Some(secret(pair.private_key().as_be_bytes().ok()?.as_ref()))
}

/// Encodes an `ECPrivateKey` (RFC 5915) without curve parameters, which the enclosing structure
/// supplies.
pub(super) fn sec1(scalar: &[u8], point: Option<&[u8]>) -> Zeroizing<Vec<u8>> {
    let scalar = Zeroizing::new(der::element(der::OCTET_STRING, &[scalar]));
    let point = point.map(|point| der::element(der::constructed(1), &[&der::bit_string(point)]));
    der::sequence(&[&der::unsigned(&[1]), &scalar, &point.unwrap_or_default()]).into()
}

pub(super) struct EcdsaKey {
    curve: &'static Curve,
    pair: EcdsaKeyPair,
}

impl EcdsaKey {
    pub(super) fn new(algorithm: Algorithm, scalar: &[u8]) -> Option<Self> {
        let is_full_length = scalar.len() == usize::from(algorithm.material().bytes);
        let curve = Curve::for_algorithm(algorithm).filter(|_| is_full_length)?;
        let pair = EcdsaKeyPair::from_private_key_der(curve.signing, &sec1(scalar, None)).ok()?;
        Some(Self { curve, pair })
    }

    pub(super) fn public(&self) -> &[u8] {
        self.pair.public_key().as_ref()
    }

    pub(super) fn sign(
        &self,
        scheme: Scheme,
        input: SigningInput<'_>,
        encoding: Encoding,
    ) -> Option<Vec<u8>> {
        let signature = self.pair.sign_digest(&self.curve.digest(scheme, input)?).ok()?;
        let raw = signature.as_ref();
        let (r, s) = raw.split_at(raw.len() / 2);
        Some(self.curve.encode(r, s, encoding))
    }
}

pub(super) fn verify(
    public: &PublicKey,
    scheme: Scheme,
    input: SigningInput<'_>,
    encoding: Encoding,
    signature: &[u8],
) -> Option<()> {
    let curve = Curve::for_algorithm(public.algorithm)?;
    let verification = match encoding {
        Encoding::Raw | Encoding::Jws => curve.raw,
        Encoding::Der => curve.der,
    };
    let digest = curve.digest(scheme, input)?;
    UnparsedPublicKey::new(verification, public.raw()).verify_digest(&digest, signature).ok()
}
