//! DER encoding of RSA and elliptic-curve public keys as `SubjectPublicKeyInfo` (RFC 5280, RFC 8017, RFC
//! 5480), and of ECDSA signatures.
//!
//! PKCS#11 returns only their raw components, such as the modulus and exponent.

use der::asn1::{AnyRef, BitStringRef, UintRef};
use der::{Decode, Encode, Tag, Tagged};

use crate::error::HsmError;

/// The encoded OID `id-ecPublicKey`.
const EC_PUBLIC_KEY: &[u8] = b"\x06\x07\x2a\x86\x48\xce\x3d\x02\x01";
/// The encoded OID `secp256r1`.
const P256: &[u8] = b"\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07";
/// The encoded OID `rsaEncryption`, followed by its parameter `NULL`.
const RSA_ALGORITHM: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01\x05\x00";

const FITS: &str = "keys and signatures are far below DER's limit of 4 GiB";

/// Checks that every type of token can wrap a KEK to this `SubjectPublicKeyInfo`.
pub fn check_recipient(spki: &[u8]) -> Result<(), HsmError> {
    rsa_parts(spki).map(drop)
}

/// Encodes a P-256 public key as a `SubjectPublicKeyInfo`. `point` is the uncompressed point,
/// either bare or inside a DER OCTET STRING as in `CKA_EC_POINT`.
pub(crate) fn p256(point: &[u8]) -> Option<Vec<u8>> {
    let bare = bare_point(point);
    (bare.len() == 65 && bare[0] == 4).then(|| elliptic_curve(P256, bare))
}

/// Encodes `CKA_EC_PARAMS` and `CKA_EC_POINT` as a `SubjectPublicKeyInfo`, without checking them.
pub(crate) fn elliptic_curve(parameters: &[u8], point: &[u8]) -> Vec<u8> {
    public_key_info(&[EC_PUBLIC_KEY, parameters].concat(), bare_point(point)).expect(FITS)
}

fn bare_point(point: &[u8]) -> &[u8] {
    // A bare point starts with the tag of an OCTET STRING too, so only its length identifies it.
    let is_bare = [65, 97, 133].contains(&point.len());
    match AnyRef::from_der_partial(point) {
        Ok((octets, _)) if !is_bare && octets.tag() == Tag::OctetString => octets.value(),
        _ => point,
    }
}

pub(crate) fn rsa(modulus: &[u8], exponent: &[u8]) -> Vec<u8> {
    integer_pair(modulus, exponent)
        .and_then(|key| public_key_info(RSA_ALGORITHM, &key))
        .expect(FITS)
}

/// Extracts the modulus and exponent, without leading zeros, from an RSA `SubjectPublicKeyInfo`.
pub(crate) fn rsa_parts(spki: &[u8]) -> Result<(Vec<u8>, Vec<u8>), HsmError> {
    let parse = || {
        let [_, key] = Vec::<AnyRef<'_>>::from_der(spki).ok()?[..] else { return None };
        let key = key.decode_as::<BitStringRef<'_>>().ok()?.as_bytes()?;
        let [modulus, exponent] = Vec::<UintRef<'_>>::from_der(key).ok()?[..] else { return None };
        Some((modulus.as_bytes().to_vec(), exponent.as_bytes().to_vec()))
    };
    let (modulus, exponent) = parse().ok_or(HsmError::BadRecipient)?;
    // Re-encoding checks the algorithm, and that each key has exactly one accepted encoding.
    let is_valid = (384..=1024).contains(&modulus.len())
        && exponent == [1, 0, 1]
        && rsa(&modulus, &exponent) == spki;
    if is_valid { Ok((modulus, exponent)) } else { Err(HsmError::BadRecipient) }
}

/// Converts a raw PKCS#11 ECDSA signature (`r || s`) to a DER `SEQUENCE { r, s }`.
pub(crate) fn ecdsa_signature(raw: &[u8]) -> Vec<u8> {
    let (r, s) = raw.split_at(raw.len() / 2);
    integer_pair(r, s).expect(FITS)
}

fn integer_pair(first: &[u8], second: &[u8]) -> der::Result<Vec<u8>> {
    [UintRef::new(first)?, UintRef::new(second)?].to_der()
}

/// `algorithm` is the content of the `AlgorithmIdentifier`.
fn public_key_info(algorithm: &[u8], key: &[u8]) -> der::Result<Vec<u8>> {
    let key = BitStringRef::from_bytes(key)?.to_der()?;
    [AnyRef::new(Tag::Sequence, algorithm)?, AnyRef::from_der(&key)?].to_der()
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::encoding::{AsDer, PublicKeyX509Der};
    use aws_lc_rs::rsa::{KeySize, PrivateDecryptingKey};
    use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair};

    use super::*;

    #[test]
    fn der_encoding_matches_aws_lc() {
        let key = PrivateDecryptingKey::generate(KeySize::Rsa3072).unwrap().public_key();
        let der: PublicKeyX509Der<'_> = key.as_der().unwrap();
        let (modulus, exponent) = rsa_parts(der.as_ref()).unwrap();
        assert_eq!((modulus.len(), &exponent[..]), (384, &[1, 0, 1][..]));
        assert_eq!(rsa(&modulus, &exponent), der.as_ref());

        let key = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_ASN1_SIGNING).unwrap();
        let der: PublicKeyX509Der<'_> = key.public_key().as_der().unwrap();
        assert_eq!(p256(key.public_key().as_ref()).unwrap(), der.as_ref());
        let octets = [&[4, 65][..], key.public_key().as_ref()].concat();
        assert_eq!(p256(&octets).unwrap(), der.as_ref());
        assert_eq!(p256(&octets[..40]), None);
        for point in [&octets[..], key.public_key().as_ref()] {
            assert_eq!(elliptic_curve(P256, point), der.as_ref());
        }
    }

    #[test]
    fn malformed_or_weak_rsa_key_is_rejected() {
        let good = rsa(&[0xff; 384], &[1, 0, 1]);
        assert!(rsa_parts(&good).is_ok());
        assert!(rsa_parts(&[&good[..], &[0]].concat()).is_err());
        assert!(rsa_parts(&good[..good.len() - 1]).is_err());
        assert!(rsa_parts(&rsa(&[0xff; 256], &[1, 0, 1])).is_err(), "2048 bits");
        assert!(rsa_parts(&rsa(&[0xff; 384], &[3])).is_err(), "exponent 3");
        let other_algorithm =
            public_key_info(P256, &integer_pair(&[0xff; 384], &[1, 0, 1]).unwrap());
        assert!(rsa_parts(&other_algorithm.unwrap()).is_err());
        assert!(rsa_parts(b"").is_err());
    }

    #[test]
    fn signatures_are_minimal_der() {
        let raw = [&[0; 31][..], &[1], &[0x80], &[0; 31]].concat();
        let expected = [&[0x30, 0x26, 2, 1, 1, 2, 0x21, 0, 0x80][..], &[0; 31]].concat();
        assert_eq!(ecdsa_signature(&raw), expected);
    }
}
