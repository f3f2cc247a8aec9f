//! Public keys as JWKs (RFC 7517).

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model_types::issuer::{JwtAlgorithm, JwtKey};
use model_types::limits::ISSUER_KEYS_MAX;
use model_types::text::is_plain_line;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::error::IssuerConfigError;
use crate::json;
use crate::signature::{JwtKeyType, is_point};

const KID_MAX: usize = 255;
const PRIVATE_MEMBERS: [&str; 8] = ["d", "p", "q", "dp", "dq", "qi", "oth", "k"];
/// The first byte of an uncompressed point (SEC 1, section 2.3.3).
const UNCOMPRESSED: u8 = 4;

/// Parses and validates a public JWK.
pub fn read_key(
    jwk: &Value,
    algorithms: &BTreeSet<JwtAlgorithm>,
) -> Result<JwtKey, IssuerConfigError> {
    if jwk["kty"].as_str().ok_or(IssuerConfigError::InvalidJwk)? == "oct" {
        return Err(IssuerConfigError::Symmetric);
    }
    if let Some(member) = PRIVATE_MEMBERS.into_iter().find(|member| jwk.get(member).is_some()) {
        return Err(IssuerConfigError::Private(member));
    }
    // SPIFFE bundles mark their signing keys with `jwt-svid`.
    let is_for_signing = (jwk["use"].is_null() || jwk["use"] == "sig" || jwk["use"] == "jwt-svid")
        && (jwk["key_ops"].is_null() || json::strings(&jwk["key_ops"]).any(|it| it == "verify"));
    if !is_for_signing {
        return Err(IssuerConfigError::NotForSigning);
    }
    let algorithm = algorithm(jwk, algorithms)?;
    let (public, exponent) = match JwtKeyType::for_algorithm(algorithm) {
        JwtKeyType::Rsa(_) => rsa(jwk)?,
        JwtKeyType::Ec { bytes, verifier, .. } => {
            let point = [
                vec![UNCOMPRESSED],
                fixed_length_bytes(jwk, "x", bytes)?,
                fixed_length_bytes(jwk, "y", bytes)?,
            ]
            .concat();
            (
                is_point(verifier, &point).then_some(point).ok_or(IssuerConfigError::Point)?,
                Vec::new(),
            )
        }
        JwtKeyType::Ed25519 => (fixed_length_bytes(jwk, "x", 32)?, Vec::new()),
    };
    Ok(JwtKey { kid: kid(&jwk["kid"])?, algorithm, public, exponent })
}

/// Parses a fetched JWKS, skipping unusable keys (RFC 7517, section 5). Failing instead would keep
/// the previous key set in use, including keys that the issuer has withdrawn.
pub fn read_keys(
    jwks: &[u8],
    algorithms: &BTreeSet<JwtAlgorithm>,
) -> Result<Vec<JwtKey>, IssuerConfigError> {
    let jwks = json::object(jwks).ok_or(IssuerConfigError::InvalidJwks)?;
    let listed = jwks["keys"].as_array().ok_or(IssuerConfigError::InvalidJwks)?;
    let keys: BTreeSet<_> = listed.iter().filter_map(|it| read_key(it, algorithms).ok()).collect();
    if keys.len() > ISSUER_KEYS_MAX {
        return Err(IssuerConfigError::TooManyKeys(keys.len()));
    }
    Ok(keys.into_iter().collect())
}

/// Converts a verification key to a JWK.
pub fn write_key(key: &JwtKey) -> Value {
    let key_type = JwtKeyType::for_algorithm(key.algorithm);
    let (kty, curve) = key_type.kty_and_crv();
    let mut jwk = json!({"kty": kty, "use": "sig", "alg": key.algorithm.to_string()});
    if let Some(curve) = curve {
        jwk["crv"] = curve.into();
    }
    if let Some(kid) = &key.kid {
        jwk["kid"] = kid.as_str().into();
    }
    let numbers: Vec<(&str, &[u8])> = match key_type {
        JwtKeyType::Rsa(_) => vec![("n", &key.public), ("e", &key.exponent)],
        JwtKeyType::Ec { bytes, .. } => {
            let coordinates = key.public.get(1..).unwrap_or_default().chunks(bytes);
            ["x", "y"].into_iter().zip(coordinates).collect()
        }
        JwtKeyType::Ed25519 => vec![("x", &key.public)],
    };
    for (member, number) in numbers {
        jwk[member] = URL_SAFE_NO_PAD.encode(number).into();
    }
    jwk
}

/// Returns a hash of the whole key, including its `kid` and algorithm.
pub fn fingerprint(key: &JwtKey) -> [u8; 16] {
    let algorithm = key.algorithm.to_string();
    let kid = key.kid.as_deref();
    let mut digest = Sha256::new();
    let parts = [algorithm.as_bytes(), &key.public, &key.exponent];
    for part in parts.into_iter().chain(kid.map(str::as_bytes)) {
        digest.update((part.len() as u64).to_be_bytes());
        digest.update(part);
    }
    *digest.finalize().first_chunk().expect("SHA-256 has 32 bytes")
}

/// Returns the algorithm in the JWK's `alg`, or else the first allowed algorithm for its key type.
fn algorithm(
    jwk: &Value,
    allowed: &BTreeSet<JwtAlgorithm>,
) -> Result<JwtAlgorithm, IssuerConfigError> {
    let matches_key_type = |algorithm: &JwtAlgorithm| {
        let (kty, curve) = JwtKeyType::for_algorithm(*algorithm).kty_and_crv();
        jwk["kty"] == kty && curve.is_none_or(|curve| jwk["crv"] == curve)
    };
    let mut candidates: Vec<_> =
        JwtAlgorithm::ALL.iter().copied().filter(matches_key_type).collect();
    if candidates.is_empty() {
        return Err(IssuerConfigError::KeyType);
    }
    if !jwk["alg"].is_null() {
        let named = jwk["alg"].as_str().and_then(|name| name.parse().ok());
        candidates = vec![named.filter(matches_key_type).ok_or(IssuerConfigError::Algorithm)?];
    }
    candidates.into_iter().find(|it| allowed.contains(it)).ok_or(IssuerConfigError::NotAllowed)
}

fn kid(value: &Value) -> Result<Option<String>, IssuerConfigError> {
    match value.as_str() {
        Some(kid) if kid.len() <= KID_MAX && is_plain_line(kid) => Ok(Some(kid.to_owned())),
        None if value.is_null() => Ok(None),
        _ => Err(IssuerConfigError::Kid { max: KID_MAX }),
    }
}

/// Returns the validated modulus and exponent of an RSA JWK.
fn rsa(jwk: &Value) -> Result<(Vec<u8>, Vec<u8>), IssuerConfigError> {
    // Some libraries write a zero before the modulus (RFC 7518, section 6.3.1.1).
    let number = |member| -> Result<Vec<u8>, IssuerConfigError> {
        Ok(bytes(jwk, member)?.into_iter().skip_while(|byte| *byte == 0).collect())
    };
    let bits = |number: &[u8]| {
        number.first().map_or(0, |first| 8 * number.len() - first.leading_zeros() as usize)
    };
    let is_odd = |number: &[u8]| number.last().is_some_and(|last| last % 2 == 1);
    let modulus = number("n")?;
    let exponent = number("e")?;
    if !(2048..=4096).contains(&bits(&modulus)) {
        return Err(IssuerConfigError::RsaBits(bits(&modulus)));
    }
    if !(is_odd(&modulus) && is_odd(&exponent) && (2..=32).contains(&bits(&exponent))) {
        return Err(IssuerConfigError::RsaNumbers);
    }
    Ok((modulus, exponent))
}

fn fixed_length_bytes(
    jwk: &Value,
    member: &'static str,
    expected: usize,
) -> Result<Vec<u8>, IssuerConfigError> {
    let bytes = bytes(jwk, member)?;
    let got = bytes.len();
    if got == expected {
        Ok(bytes)
    } else {
        Err(IssuerConfigError::Length { member, expected, got })
    }
}

/// Decodes a base64url member of a JWK. Padding is non-standard but harmless here, so it is
/// accepted.
fn bytes(jwk: &Value, member: &'static str) -> Result<Vec<u8>, IssuerConfigError> {
    let text = jwk[member].as_str().ok_or(IssuerConfigError::Member(member))?;
    URL_SAFE_NO_PAD
        .decode(text.trim_end_matches('='))
        .map_err(|_| IssuerConfigError::Member(member))
}
