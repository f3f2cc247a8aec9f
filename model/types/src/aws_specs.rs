//! AWS's names for kinds of keys, which both its API and its key policies use.

use crate::{Algorithm as A, Purpose};

pub const SYMMETRIC: &str = "SYMMETRIC_DEFAULT";

/// The algorithm of each spec, and another one if the spec can also agree on keys.
pub const SPECS: [(&str, (A, Option<A>)); 19] = [
    (SYMMETRIC, (A::Aes256Gcm, None)),
    ("RSA_2048", (A::Rsa2048, None)),
    ("RSA_3072", (A::Rsa3072, None)),
    ("RSA_4096", (A::Rsa4096, None)),
    ("ECC_NIST_P256", (A::EcdsaP256, Some(A::EcdhP256))),
    ("ECC_NIST_P384", (A::EcdsaP384, Some(A::EcdhP384))),
    ("ECC_NIST_P521", (A::EcdsaP521, Some(A::EcdhP521))),
    ("ECC_SECG_P256K1", (A::EcdsaSecp256k1, None)),
    ("ECC_NIST_EDWARDS25519", (A::Ed25519, None)),
    ("HMAC_224", (A::HmacSha224, None)),
    ("HMAC_256", (A::HmacSha256, None)),
    ("HMAC_384", (A::HmacSha384, None)),
    ("HMAC_512", (A::HmacSha512, None)),
    ("ML_DSA_44", (A::MlDsa44, None)),
    ("ML_DSA_65", (A::MlDsa65, None)),
    ("ML_DSA_87", (A::MlDsa87, None)),
    ("ML_KEM_512", (A::MlKem512, None)),
    ("ML_KEM_768", (A::MlKem768, None)),
    ("ML_KEM_1024", (A::MlKem1024, None)),
];

pub const USAGES: [(&str, Purpose); 5] = [
    ("ENCRYPT_DECRYPT", Purpose::EncryptDecrypt),
    ("SIGN_VERIFY", Purpose::SignVerify),
    ("GENERATE_VERIFY_MAC", Purpose::Mac),
    ("KEY_AGREEMENT", Purpose::KeyAgreement),
    ("ENCAPSULATE_DECAPSULATE", Purpose::Encapsulate),
];

/// Every native algorithm for symmetric encryption appears as AWS's only one.
pub fn spec_name(algorithm: A) -> &'static str {
    let has = |(_, (main, other)): &&(&str, (A, Option<A>))| {
        *main == algorithm || *other == Some(algorithm)
    };
    SPECS.iter().find(has).map_or(SYMMETRIC, |(name, _)| name)
}

pub fn usage_name(purpose: Purpose) -> &'static str {
    let purpose = if purpose == Purpose::SignAndEncrypt { Purpose::SignVerify } else { purpose };
    USAGES.iter().find(|(_, it)| *it == purpose).map_or(USAGES[0].0, |(name, _)| name)
}
