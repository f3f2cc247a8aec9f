//! Verifies JWT signatures (RFC 7518, section 3, and RFC 8037) with AWS-LC.

use aws_lc_rs::signature::{
    self as aws, ParsedPublicKey, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey,
    VerificationAlgorithm,
};
use model_types::issuer::{JwtAlgorithm, JwtKey};

/// The kind of key that an algorithm takes.
#[derive(Clone, Copy)]
pub(crate) enum JwtKeyType {
    Rsa(&'static RsaParameters),
    /// An elliptic curve key. `bytes` is the length of one coordinate.
    Ec {
        curve: &'static str,
        bytes: usize,
        verifier: &'static dyn VerificationAlgorithm,
    },
    Ed25519,
}

impl JwtKeyType {
    pub(crate) fn for_algorithm(algorithm: JwtAlgorithm) -> Self {
        match algorithm {
            JwtAlgorithm::Rs256 => Self::Rsa(&aws::RSA_PKCS1_2048_8192_SHA256),
            JwtAlgorithm::Rs384 => Self::Rsa(&aws::RSA_PKCS1_2048_8192_SHA384),
            JwtAlgorithm::Rs512 => Self::Rsa(&aws::RSA_PKCS1_2048_8192_SHA512),
            JwtAlgorithm::Ps256 => Self::Rsa(&aws::RSA_PSS_2048_8192_SHA256),
            JwtAlgorithm::Ps384 => Self::Rsa(&aws::RSA_PSS_2048_8192_SHA384),
            JwtAlgorithm::Ps512 => Self::Rsa(&aws::RSA_PSS_2048_8192_SHA512),
            JwtAlgorithm::Es256 => {
                Self::Ec { curve: "P-256", bytes: 32, verifier: &aws::ECDSA_P256_SHA256_FIXED }
            }
            JwtAlgorithm::Es384 => {
                Self::Ec { curve: "P-384", bytes: 48, verifier: &aws::ECDSA_P384_SHA384_FIXED }
            }
            JwtAlgorithm::EdDsa => Self::Ed25519,
        }
    }

    /// Returns the JWK `kty` and `crv` values for this key type.
    pub(crate) fn kty_and_crv(self) -> (&'static str, Option<&'static str>) {
        match self {
            Self::Rsa(_) => ("RSA", None),
            Self::Ec { curve, .. } => ("EC", Some(curve)),
            Self::Ed25519 => ("OKP", Some("Ed25519")),
        }
    }
}

pub(crate) fn is_point(verifier: &'static dyn VerificationAlgorithm, point: &[u8]) -> bool {
    ParsedPublicKey::new(verifier, point).is_ok()
}

pub(crate) fn verifies(key: &JwtKey, message: &[u8], signature: &[u8]) -> bool {
    let by = |verifier| UnparsedPublicKey::new(verifier, &key.public).verify(message, signature);
    let verdict = match JwtKeyType::for_algorithm(key.algorithm) {
        JwtKeyType::Rsa(parameters) => RsaPublicKeyComponents { n: &key.public, e: &key.exponent }
            .verify(parameters, message, signature),
        JwtKeyType::Ec { verifier, .. } => by(verifier),
        JwtKeyType::Ed25519 => by(&aws::ED25519),
    };
    verdict.is_ok()
}
