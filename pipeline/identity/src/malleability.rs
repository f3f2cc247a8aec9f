//! Handles ECDSA signature malleability.
//!
//! If (r, s) verifies, so does (r, n - s), and issuers produce both forms. A deny list of
//! credential digests must therefore be checked for both.

use der::asn1::{AnyRef, BitStringRef, UintRef};
use der::{Decode, Encode};
use model_types::issuer::JwtAlgorithm;

// The group orders of the NIST curves.
const P256: &[u8] = &[
    0xff, 0xff, 0xff, 0xff, 0x00, 0x00, 0x00, 0x00, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff,
    0xbc, 0xe6, 0xfa, 0xad, 0xa7, 0x17, 0x9e, 0x84, 0xf3, 0xb9, 0xca, 0xc2, 0xfc, 0x63, 0x25, 0x51,
];
const P384: &[u8] = &[
    0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff,
    0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xc7, 0x63, 0x4d, 0x81, 0xf4, 0x37, 0x2d, 0xdf,
    0x58, 0x1a, 0x0d, 0xb2, 0x48, 0xb0, 0xa7, 0x7a, 0xec, 0xec, 0x19, 0x6a, 0xcc, 0xc5, 0x29, 0x73,
];
const P521: &[u8] = &[
    0x01, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff,
    0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff,
    0xff, 0xfa, 0x51, 0x86, 0x87, 0x83, 0xbf, 0x2f, 0x96, 0x6b, 0x7f, 0xcc, 0x01, 0x48, 0xf7, 0x09,
    0xa5, 0xd0, 0x3b, 0xb5, 0xc9, 0xb8, 0x89, 0x9c, 0x47, 0xae, 0xbb, 0x6f, 0xb7, 0x1e, 0x91, 0x38,
    0x64, 0x09,
];

/// The DER prefix shared by the OIDs of ECDSA with SHA-2: 1.2.840.10045.4.3.
const ECDSA_WITH_SHA2: &[u8] = &[0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x04, 0x03];

/// Returns the certificate with its signature (r, s) replaced by (r, n - s), or `None` if it is not
/// signed with ECDSA.
pub fn malleated_certificate(certificate: &[u8]) -> Option<Vec<u8>> {
    let [signed, algorithm, signature] = Vec::<AnyRef<'_>>::from_der(certificate).ok()?[..] else {
        return None;
    };
    if !algorithm.value().starts_with(ECDSA_WITH_SHA2) {
        return None;
    }
    let pair = signature.decode_as::<BitStringRef<'_>>().ok()?.as_bytes()?;
    let [r, s] = Vec::<UintRef<'_>>::from_der(pair).ok()?[..] else { return None };
    // A certificate does not name its issuer's curve, so infer it from the length of r. This is
    // wrong with probability 2^-128.
    let order = [P256, P384, P521].into_iter().find(|order| r.as_bytes().len() <= order.len())?;
    let other = negated(order, s.as_bytes())?;

    let pair = [r, UintRef::new(&other).ok()?].to_der().ok()?;
    let signature = BitStringRef::from_bytes(&pair).ok()?.to_der().ok()?;
    [signed, algorithm, AnyRef::from_der(&signature).ok()?].to_der().ok()
}

/// Converts a JWS signature (r, s) to (r, n - s). Both values have the length of the group order
/// (RFC 7518, section 3.4).
pub(crate) fn malleated_jws_signature(
    algorithm: JwtAlgorithm,
    signature: &[u8],
) -> Option<Vec<u8>> {
    let curves = [(JwtAlgorithm::Es256, P256), (JwtAlgorithm::Es384, P384)];
    let (_, order) = curves.into_iter().find(|(it, _)| *it == algorithm)?;
    let (r, s) = signature.split_at_checked(order.len()).filter(|(r, s)| r.len() == s.len())?;
    Some([r, &negated(order, s)?].concat())
}

/// Returns `order - s`, padded to the length of `order`, or `None` unless `0 < s < order`.
fn negated(order: &[u8], s: &[u8]) -> Option<Vec<u8>> {
    let s = &s[s.iter().take_while(|byte| **byte == 0).count()..];
    if s.is_empty() || (s.len(), s) >= (order.len(), order) {
        return None;
    }
    let mut difference = order.to_vec();
    let mut borrow = false;
    let subtrahend = s.iter().rev().chain(std::iter::repeat(&0));
    for (byte, less) in difference.iter_mut().rev().zip(subtrahend) {
        (*byte, borrow) = byte.borrowing_sub(*less, borrow);
    }
    Some(difference)
}
