//! Private keys in DER: PKCS#8 (RFC 5958), PKCS#1 (RFC 8017) and SEC 1 (RFC 5915).

use model_types::{Algorithm, Family};

use super::decoded::{DecodedKey, KeyFileError, KeyUsage};
use crate::encoding::der::{self, BIT_STRING, OCTET_STRING, OID, Reader, SEQUENCE};
use crate::key::identifier;

const RSA: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01";
const RSA_PSS: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0a";
const EC: &[u8] = b"\x2a\x86\x48\xce\x3d\x02\x01";
const DSA: &[u8] = b"\x2a\x86\x48\xce\x38\x04\x01";
const X448: &[u8] = b"\x2b\x65\x6f";
const ED448: &[u8] = b"\x2b\x65\x71";

/// Decodes a DER private key. Returns `None` if the bytes look like neither a key nor a
/// certificate.
pub fn from_der(bytes: &[u8]) -> Option<Result<DecodedKey, KeyFileError>> {
    let mut reader = Reader::from_sequence(bytes)?;
    if reader.take(SEQUENCE).is_some() {
        let description = if reader.take(SEQUENCE).is_some() {
            "a certificate or a request for one"
        } else {
            "a public key"
        };
        return reader.take(BIT_STRING).map(|_| Err(KeyFileError::Public(description)));
    }
    reader.unsigned()?;
    if let Some(algorithm) = reader.take(SEQUENCE) {
        return Some(from_pkcs8(bytes, algorithm, reader.take(OCTET_STRING)?));
    }
    if reader.take(OCTET_STRING).is_some() {
        return Some(from_sec1(bytes, None));
    }
    // RSA public keys, DSA keys and RSA private keys are all DER sequences of integers. Tell them
    // apart by the number of integers.
    match 1 + std::iter::from_fn(|| reader.unsigned()).count() {
        2 => Some(Err(KeyFileError::Public("an RSA public key"))),
        6 => Some(Err(KeyFileError::Unsupported("a DSA key"))),
        9 => Some(DecodedKey::from_pkcs1(bytes)),
        _ => None,
    }
}

fn from_pkcs8(whole: &[u8], algorithm: &[u8], private: &[u8]) -> Result<DecodedKey, KeyFileError> {
    let mut reader = Reader::new(algorithm);
    match reader.take(OID).unwrap_or_default() {
        RSA => DecodedKey::from_pkcs1(private),
        RSA_PSS => {
            Ok(DecodedKey { usage: KeyUsage::PssSignatures, ..DecodedKey::from_pkcs1(private)? })
        }
        EC => from_sec1(private, reader.take(OID)),
        DSA => Err(KeyFileError::Unsupported("a DSA key")),
        X448 => Err(KeyFileError::Unsupported("an X448 key")),
        ED448 => Err(KeyFileError::Unsupported("an Ed448 key")),
        _ => {
            let known =
                Algorithm::ALL.iter().find(|it| identifier(**it).as_deref() == Some(algorithm));
            let known =
                *known.ok_or(KeyFileError::Unsupported("a private key of an unknown type"))?;
            DecodedKey::from_pkcs8(known, whole).ok_or(KeyFileError::NoSeed(known))
        }
    }
}

/// Decodes a SEC 1 key. Explicit curve parameters are not parsed. The curve is instead found by
/// testing on which one the scalar yields the file's public key.
fn from_sec1(bytes: &[u8], outer_curve: Option<&[u8]>) -> Result<DecodedKey, KeyFileError> {
    const DAMAGED: KeyFileError = KeyFileError::Damaged("EC key");
    let mut reader = Reader::from_sequence(bytes).ok_or(DAMAGED)?;
    let scalar = reader.unsigned().and_then(|_version| reader.take(OCTET_STRING)).ok_or(DAMAGED)?;
    let inner_curve = reader.take(der::constructed(0)).and_then(|it| der::content(OID, it));
    let point = reader.take(der::constructed(1)).map(|it| {
        der::content(BIT_STRING, it).and_then(|bits| bits.strip_prefix(&[0])).ok_or(DAMAGED)
    });
    let point = point.transpose()?;
    if !reader.is_empty() {
        return Err(DAMAGED);
    }
    if outer_curve.or(inner_curve).or(point).is_none() {
        return Err(KeyFileError::UnnamedCurve);
    }
    let fits = |algorithm: &Algorithm| {
        let own = identifier(*algorithm).unwrap_or_default();
        let mut named = outer_curve.into_iter().chain(inner_curve);
        algorithm.family() == Family::Ecdsa
            && named.all(|curve| own.ends_with(&der::element(OID, &[curve])))
    };
    let mut candidates = Algorithm::ALL.iter().copied().filter(fits);
    candidates.find_map(|it| DecodedKey::from_scalar(it, scalar, point)).ok_or(KeyFileError::Curve)
}
