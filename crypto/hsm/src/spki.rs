//! DER encoding of RSA and elliptic-curve public keys as `SubjectPublicKeyInfo` (RFC 5280, RFC 8017, RFC
//! 5480), and of ECDSA signatures.
//!
//! PKCS#11 returns only their raw components, such as the modulus and exponent. This is not a
//! general DER library.

use crate::error::HsmError;

/// The fixed DER prefix of a P-256 public key: `SEQUENCE { SEQUENCE { id-ecPublicKey, secp256r1 },
/// BIT STRING }`, up to the point.
const P256_HEAD: [u8; 26] = [
    0x30, 0x59, 0x30, 0x13, 0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01, 0x06, 0x08, 0x2a,
    0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07, 0x03, 0x42, 0x00,
];
/// The DER-encoded RSA algorithm identifier: `SEQUENCE { rsaEncryption, NULL }`.
const RSA_ALGORITHM: [u8; 15] =
    [0x30, 0x0d, 0x06, 0x09, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01, 0x01, 0x05, 0x00];

const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
const OCTET_STRING: u8 = 0x04;
const SEQUENCE: u8 = 0x30;

/// Checks that every type of token can wrap a KEK to this `SubjectPublicKeyInfo`.
pub fn check_recipient(spki: &[u8]) -> Result<(), HsmError> {
    rsa_parts(spki).map(drop)
}

/// Encodes a P-256 public key as a `SubjectPublicKeyInfo`. `point` is the uncompressed point,
/// either bare or inside a DER OCTET STRING as in `CKA_EC_POINT`.
pub(crate) fn p256(point: &[u8]) -> Option<Vec<u8>> {
    let point = match point {
        [0x04, 0x41, point @ ..] if point.len() == 65 => point,
        point => point,
    };
    (point.len() == 65 && point[0] == 4).then(|| [&P256_HEAD[..], point].concat())
}

/// Encodes `CKA_EC_PARAMS` and `CKA_EC_POINT` as a `SubjectPublicKeyInfo`, without checking them.
pub(crate) fn elliptic_curve(parameters: &[u8], point: &[u8]) -> Vec<u8> {
    const EC_PUBLIC_KEY: &[u8] = b"\x06\x07\x2a\x86\x48\xce\x3d\x02\x01";
    // A bare point starts with the tag of an OCTET STRING too, so only its length identifies it.
    let is_bare = [65, 97, 133].contains(&point.len());
    let point = take(point, OCTET_STRING).filter(|_| !is_bare).map_or(point, |(inner, _)| inner);
    let algorithm = element(SEQUENCE, &[EC_PUBLIC_KEY, parameters].concat());
    element(SEQUENCE, &[algorithm, element(BIT_STRING, &[&[0], point].concat())].concat())
}

pub(crate) fn rsa(modulus: &[u8], exponent: &[u8]) -> Vec<u8> {
    let key = element(SEQUENCE, &[integer(modulus), integer(exponent)].concat());
    let bits = element(BIT_STRING, &[&[0][..], &key].concat());
    element(SEQUENCE, &[&RSA_ALGORITHM[..], &bits].concat())
}

/// Extracts the modulus and exponent, without leading zeros, from an RSA `SubjectPublicKeyInfo`.
pub(crate) fn rsa_parts(spki: &[u8]) -> Result<(Vec<u8>, Vec<u8>), HsmError> {
    let parse = || {
        let (whole, rest) = take(spki, SEQUENCE)?;
        let bits = whole.strip_prefix(&RSA_ALGORITHM[..])?;
        let (bits, after) = take(bits, BIT_STRING)?;
        let (key, end) = take(bits.strip_prefix(&[0])?, SEQUENCE)?;
        let (modulus, exponent) = take(key, INTEGER)?;
        let (exponent, last) = take(exponent, INTEGER)?;
        let strip = |bytes: &[u8]| bytes.iter().copied().skip_while(|byte| *byte == 0).collect();
        let parts: (Vec<u8>, Vec<u8>) = (strip(modulus), strip(exponent));
        let whole = rest.is_empty() && after.is_empty() && end.is_empty() && last.is_empty();
        // Re-encoding the key must reproduce the input, so that each key has exactly one accepted
        // encoding.
        (whole && rsa(&parts.0, &parts.1) == spki).then_some(parts)
    };
    let parts = parse().ok_or(HsmError::BadRecipient)?;
    let is_valid = (384..=1024).contains(&parts.0.len()) && parts.1 == [1, 0, 1];
    if is_valid { Ok(parts) } else { Err(HsmError::BadRecipient) }
}

/// Converts a raw PKCS#11 ECDSA signature (`r || s`) to a DER `SEQUENCE { r, s }`.
pub(crate) fn ecdsa_signature(raw: &[u8]) -> Vec<u8> {
    let (r, s) = raw.split_at(raw.len() / 2);
    element(SEQUENCE, &[integer(r), integer(s)].concat())
}

fn integer(magnitude: &[u8]) -> Vec<u8> {
    let start = magnitude.iter().take_while(|byte| **byte == 0).count();
    let mut bytes = magnitude[start..].to_vec();
    if bytes.first().is_none_or(|first| *first >= 0x80) {
        bytes.insert(0, 0);
    }
    element(INTEGER, &bytes)
}

fn element(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = content.len().to_be_bytes();
    let start = length.iter().take_while(|byte| **byte == 0).count();
    let length = &length[start..];
    let mut bytes = vec![tag];
    if let [short] = length
        && *short < 0x80
    {
        bytes.push(*short);
    } else {
        bytes.push(0x80 | u8::try_from(length.len()).expect("a length has at most eight bytes"));
        bytes.extend_from_slice(length);
    }
    bytes.extend_from_slice(content);
    bytes
}

/// Parses the first DER element, which must have this tag. Returns its content and the bytes after
/// it.
fn take(bytes: &[u8], tag: u8) -> Option<(&[u8], &[u8])> {
    let (&first, rest) = bytes.split_first()?;
    let (&length, rest) = rest.split_first()?;
    let (length, rest) = match length {
        ..=0x7f => (usize::from(length), rest),
        0x81 => (usize::from(*rest.first()?), &rest[1..]),
        0x82 => (usize::from(u16::from_be_bytes(rest.get(..2)?.try_into().ok()?)), &rest[2..]),
        _ => return None,
    };
    (first == tag).then_some(())?;
    rest.split_at_checked(length)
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
            assert_eq!(elliptic_curve(&P256_HEAD[13..23], point), der.as_ref());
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
        assert!(rsa_parts(b"").is_err());
    }

    #[test]
    fn signatures_are_minimal_der() {
        let raw = [&[0; 31][..], &[1], &[0x80], &[0; 31]].concat();
        let expected = [&[0x30, 0x26, 2, 1, 1, 2, 0x21, 0, 0x80][..], &[0; 31]].concat();
        assert_eq!(ecdsa_signature(&raw), expected);
    }
}
