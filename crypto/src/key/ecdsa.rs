//! ECDSA (FIPS 186-5), and the private keys of its curves, which ECDH shares.
//!
//! Signatures are randomized, and `s` is not normalized to the lower half.

use aws_lc_rs::digest::{self, Digest};
use aws_lc_rs::encoding::AsBigEndian;
use aws_lc_rs::signature::{
    self, EcdsaKeyPair, EcdsaSigningAlgorithm, EcdsaVerificationAlgorithm, KeyPair,
    UnparsedPublicKey,
};
use terms::{Algorithm, Encoding, Scheme};
use zeroize::Zeroizing;

use super::{PublicKey, Signed, secret};
use crate::SecretBytes;
use crate::der::{self, Reader};

pub(super) struct Curve {
    algorithms: &'static [Algorithm],
    /// The hash that the three below are tied to.
    hash: &'static digest::Algorithm,
    signing: &'static EcdsaSigningAlgorithm,
    raw: &'static EcdsaVerificationAlgorithm,
    der: &'static EcdsaVerificationAlgorithm,
}

static CURVES: [Curve; 4] = [
    Curve {
        algorithms: &[Algorithm::EcdsaP256, Algorithm::EcdhP256],
        hash: &digest::SHA256,
        signing: &signature::ECDSA_P256_SHA256_FIXED_SIGNING,
        raw: &signature::ECDSA_P256_SHA256_FIXED,
        der: &signature::ECDSA_P256_SHA256_ASN1,
    },
    Curve {
        algorithms: &[Algorithm::EcdsaP384, Algorithm::EcdhP384],
        hash: &digest::SHA384,
        signing: &signature::ECDSA_P384_SHA384_FIXED_SIGNING,
        raw: &signature::ECDSA_P384_SHA384_FIXED,
        der: &signature::ECDSA_P384_SHA384_ASN1,
    },
    Curve {
        algorithms: &[Algorithm::EcdsaP521, Algorithm::EcdhP521],
        hash: &digest::SHA512,
        signing: &signature::ECDSA_P521_SHA512_FIXED_SIGNING,
        raw: &signature::ECDSA_P521_SHA512_FIXED,
        der: &signature::ECDSA_P521_SHA512_ASN1,
    },
    Curve {
        algorithms: &[Algorithm::EcdsaSecp256k1],
        hash: &digest::SHA256,
        signing: &signature::ECDSA_P256K1_SHA256_FIXED_SIGNING,
        raw: &signature::ECDSA_P256K1_SHA256_FIXED,
        der: &signature::ECDSA_P256K1_SHA256_ASN1,
    },
];

impl Curve {
    pub(super) fn of(algorithm: Algorithm) -> Option<&'static Self> {
        CURVES.iter().find(|curve| curve.algorithms.contains(&algorithm))
    }

    pub(super) fn generate(&self) -> Option<SecretBytes> {
        scalar(&EcdsaKeyPair::generate(self.signing).ok()?)
    }

    /// The library checks the range of the scalar, and the curve and the point where they are given.
    pub(super) fn scalar_of_sec1(&self, sec1: &[u8]) -> Option<SecretBytes> {
        // It would also take PKCS#8 here, and overlook bytes after the end.
        let mut reader = Reader::of_sequence(sec1)?;
        reader.unsigned().and_then(|_version| reader.take(der::OCTET_STRING))?;
        scalar(&EcdsaKeyPair::from_private_key_der(self.signing, sec1).ok()?)
    }

    /// The library offers few pairs of curve and hash. ECDSA takes the leftmost bits of a digest as a
    /// number (FIPS 186-5, 6.4.1), so a longer digest is cut and a shorter one gets leading zeros:
    /// the number stays the same.
    fn digest(&self, scheme: Scheme, signed: Signed<'_>) -> Option<Digest> {
        let digest = signed.digest(scheme)?;
        let length = self.hash.output_len();
        let kept = digest.as_ref().len().min(length);
        let mut fitted = [0; digest::MAX_OUTPUT_LEN];
        fitted[length - kept..length].copy_from_slice(&digest.as_ref()[..kept]);
        Digest::import_less_safe(&fitted[..length], self.hash).ok()
    }
}

fn scalar(pair: &EcdsaKeyPair) -> Option<SecretBytes> {
    Some(secret(pair.private_key().as_be_bytes().ok()?.as_ref()))
}

/// An `ECPrivateKey` (RFC 5915) that leaves it to its surroundings to name the curve.
pub(super) fn sec1(scalar: &[u8], point: Option<&[u8]>) -> Zeroizing<Vec<u8>> {
    let scalar = Zeroizing::new(der::element(der::OCTET_STRING, &[scalar]));
    let point = point.map(|point| der::element(der::constructed(1), &[&der::bit_string(point)]));
    der::sequence(&[&der::unsigned(&[1]), &scalar, &point.unwrap_or_default()]).into()
}

pub(super) struct Private {
    curve: &'static Curve,
    pair: EcdsaKeyPair,
}

impl Private {
    pub(super) fn new(algorithm: Algorithm, scalar: &[u8]) -> Option<Self> {
        let is_whole = scalar.len() == usize::from(algorithm.material().bytes);
        let curve = Curve::of(algorithm).filter(|_| is_whole)?;
        let pair = EcdsaKeyPair::from_private_key_der(curve.signing, &sec1(scalar, None)).ok()?;
        Some(Self { curve, pair })
    }

    pub(super) fn public(&self) -> &[u8] {
        self.pair.public_key().as_ref()
    }

    pub(super) fn sign(
        &self,
        scheme: Scheme,
        signed: Signed<'_>,
        encoding: Encoding,
    ) -> Option<Vec<u8>> {
        let signature = self.pair.sign_digest(&self.curve.digest(scheme, signed)?).ok()?;
        let raw = signature.as_ref();
        Some(match encoding {
            Encoding::Raw | Encoding::Jws => raw.to_vec(),
            Encoding::Der => {
                let (r, s) = raw.split_at(raw.len() / 2);
                der::sequence(&[&der::unsigned(r), &der::unsigned(s)])
            }
        })
    }
}

pub(super) fn verify(
    public: &PublicKey,
    scheme: Scheme,
    signed: Signed<'_>,
    encoding: Encoding,
    signature: &[u8],
) -> Option<()> {
    let curve = Curve::of(public.algorithm)?;
    let verification = match encoding {
        Encoding::Raw | Encoding::Jws => curve.raw,
        Encoding::Der => curve.der,
    };
    let digest = curve.digest(scheme, signed)?;
    UnparsedPublicKey::new(verification, public.raw()).verify_digest(&digest, signature).ok()
}
