//! Maps between Strongroom's algorithms and KMIP's algorithms, lengths and object types.

use model::KmipDescription;
use model_types::{Algorithm, Family};
use ttlv::enums::{algorithm as kmip, curve, object_type, secret_type};

/// Each native algorithm that KMIP has a name for, with its length in bits. A new object gets the
/// first algorithm that matches.
#[rustfmt::skip]
const ALGORITHMS: &[(Algorithm, u32, i32)] = &[
    (Algorithm::Aes128Raw,        kmip::AES,                128),
    (Algorithm::Aes192Raw,        kmip::AES,                192),
    (Algorithm::Aes256Raw,        kmip::AES,                256),
    (Algorithm::HmacSha224,       kmip::HMAC_SHA224,        224),
    (Algorithm::HmacSha256,       kmip::HMAC_SHA256,        256),
    (Algorithm::HmacSha384,       kmip::HMAC_SHA384,        384),
    (Algorithm::HmacSha512,       kmip::HMAC_SHA512,        512),
    (Algorithm::Rsa2048,          kmip::RSA,               2048),
    (Algorithm::Rsa3072,          kmip::RSA,               3072),
    (Algorithm::Rsa4096,          kmip::RSA,               4096),
    (Algorithm::EcdsaP256,        kmip::ECDSA,              256),
    (Algorithm::EcdsaP384,        kmip::ECDSA,              384),
    (Algorithm::EcdsaP521,        kmip::ECDSA,              521),
    (Algorithm::EcdsaSecp256k1,   kmip::ECDSA,              256),
    (Algorithm::Ed25519,          kmip::ED25519,            256),
    (Algorithm::Aes128Gcm,        kmip::AES,                128),
    (Algorithm::Aes192Gcm,        kmip::AES,                192),
    (Algorithm::Aes256Gcm,        kmip::AES,                256),
    (Algorithm::Aes256GcmSiv,     kmip::AES,                256),
    (Algorithm::Aes256Siv,        kmip::AES,                512),
    (Algorithm::Aes128Kwp,        kmip::AES,                128),
    (Algorithm::Aes256Kwp,        kmip::AES,                256),
    (Algorithm::ChaCha20Poly1305, kmip::CHACHA20_POLY1305,  256),
    (Algorithm::EcdhP256,         kmip::ECDH,               256),
    (Algorithm::EcdhP384,         kmip::ECDH,               384),
    (Algorithm::EcdhP521,         kmip::ECDH,               521),
];

const CURVES: [(u32, Algorithm); 4] = [
    (curve::P256, Algorithm::EcdsaP256),
    (curve::P384, Algorithm::EcdsaP384),
    (curve::P521, Algorithm::EcdsaP521),
    (curve::SECP256K1, Algorithm::EcdsaSecp256k1),
];

fn find(number: u32, is_wanted: impl Fn(Algorithm, i32) -> bool) -> Option<Algorithm> {
    ALGORITHMS.iter().find(|row| row.1 == number && is_wanted(row.0, row.2)).map(|row| row.0)
}

/// The algorithm for a new symmetric key. An HMAC key may have any length.
pub(crate) fn symmetric(number: u32, bits: Option<i32>) -> Option<Algorithm> {
    find(number, |algorithm, own_bits| {
        algorithm.family() == Family::Hmac
            || (algorithm.family() == Family::RawAes && Some(own_bits) == bits)
    })
}

pub(crate) fn curves() -> impl Iterator<Item = Algorithm> {
    CURVES.into_iter().map(|(_, algorithm)| algorithm)
}

/// The algorithm for a new private or public key.
pub(crate) fn asymmetric(number: u32, bits: Option<i32>, curve: Option<u32>) -> Option<Algorithm> {
    let number = if number == kmip::EC { kmip::ECDSA } else { number };
    if let Some(curve) = curve.filter(|_| number == kmip::ECDSA) {
        return CURVES.iter().find(|row| row.0 == curve).map(|row| row.1);
    }
    find(number, |algorithm, own_bits| {
        let has_sizes = matches!(algorithm.family(), Family::Rsa | Family::Ecdsa);
        algorithm.family() == Family::EdDsa || (has_sizes && Some(own_bits) == bits)
    })
}

/// Describes a key of this algorithm that no KMIP client has described.
pub(crate) fn describe(algorithm: Algorithm) -> KmipDescription {
    let row = ALGORITHMS.iter().find(|row| row.0 == algorithm);
    let (object_type, subtype) = if algorithm == Algorithm::Opaque {
        (object_type::SECRET_DATA, Some(secret_type::SEED))
    } else if algorithm.has_public_key() {
        (object_type::PRIVATE_KEY, None)
    } else {
        (object_type::SYMMETRIC_KEY, None)
    };
    KmipDescription {
        object_type,
        subtype,
        algorithm: row.map(|row| row.1),
        bits: row.map(|row| row.2),
        key_format: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_aes_keys_are_raw_and_never_make_native_ciphertexts() {
        assert_eq!(symmetric(kmip::AES, Some(256)), Some(Algorithm::Aes256Raw));
        for (number, bits) in [
            (kmip::AES, Some(512)),
            (kmip::AES, None),
            (kmip::CHACHA20_POLY1305, Some(256)),
            (kmip::RSA, Some(2048)),
        ] {
            assert_eq!(symmetric(number, bits), None);
        }
    }

    #[test]
    fn a_curve_takes_precedence_over_the_length() {
        assert_eq!(asymmetric(kmip::EC, Some(256), None), Some(Algorithm::EcdsaP256));
        assert_eq!(
            asymmetric(kmip::EC, Some(256), Some(curve::SECP256K1)),
            Some(Algorithm::EcdsaSecp256k1)
        );
        assert_eq!(asymmetric(kmip::ECDSA, Some(256), Some(1)), None);
        assert_eq!(asymmetric(kmip::RSA, Some(1024), None), None);
    }
}
