//! Public keys as JWKs (RFC 7517).

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model_types::issuer::{JwtAlgorithm, JwtKey};
use model_types::limits::ISSUER_KEYS_MAX;
use model_types::text::is_plain_line;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::error::Unfit;
use crate::json;
use crate::signature::{Shape, is_point};

const KID_MAX: usize = 255;
const PRIVATE: [&str; 8] = ["d", "p", "q", "dp", "dq", "qi", "oth", "k"];
/// The first byte of an uncompressed point (SEC 1, section 2.3.3).
const UNCOMPRESSED: u8 = 4;

/// Parses and validates a public JWK.
pub fn read_key(jwk: &Value, algorithms: &BTreeSet<JwtAlgorithm>) -> Result<JwtKey, Unfit> {
    if jwk["kty"].as_str().ok_or(Unfit::NoJwk)? == "oct" {
        return Err(Unfit::Symmetric);
    }
    if let Some(member) = PRIVATE.into_iter().find(|member| jwk.get(member).is_some()) {
        return Err(Unfit::Private(member));
    }
    // SPIFFE bundles mark their signing keys with `jwt-svid`.
    let is_for_signing = (jwk["use"].is_null() || jwk["use"] == "sig" || jwk["use"] == "jwt-svid")
        && (jwk["key_ops"].is_null() || json::texts(&jwk["key_ops"]).any(|it| it == "verify"));
    if !is_for_signing {
        return Err(Unfit::NotForSigning);
    }
    let algorithm = algorithm(jwk, algorithms)?;
    let (public, exponent) = match Shape::of(algorithm) {
        Shape::Rsa(_) => rsa(jwk)?,
        Shape::Ec { bytes, verifier, .. } => {
            let point =
                [vec![UNCOMPRESSED], sized(jwk, "x", bytes)?, sized(jwk, "y", bytes)?].concat();
            (is_point(verifier, &point).then_some(point).ok_or(Unfit::Point)?, Vec::new())
        }
        Shape::Ed25519 => (sized(jwk, "x", 32)?, Vec::new()),
    };
    Ok(JwtKey { kid: kid(&jwk["kid"])?, algorithm, public, exponent })
}

/// Parses a fetched JWKS, skipping unusable keys (RFC 7517, section 5). Failing instead would keep
/// the previous key set in use, including keys that the issuer has withdrawn.
pub fn read_keys(jwks: &[u8], algorithms: &BTreeSet<JwtAlgorithm>) -> Result<Vec<JwtKey>, Unfit> {
    let jwks = json::object(jwks).ok_or(Unfit::NoJwks)?;
    let listed = jwks["keys"].as_array().ok_or(Unfit::NoJwks)?;
    let keys: BTreeSet<_> = listed.iter().filter_map(|it| read_key(it, algorithms).ok()).collect();
    if keys.len() > ISSUER_KEYS_MAX {
        return Err(Unfit::TooManyKeys(keys.len()));
    }
    Ok(keys.into_iter().collect())
}

/// Converts a verification key to a JWK.
pub fn write_key(key: &JwtKey) -> Value {
    let shape = Shape::of(key.algorithm);
    let (kty, curve) = shape.words();
    let mut jwk = json!({"kty": kty, "use": "sig", "alg": key.algorithm.to_string()});
    if let Some(curve) = curve {
        jwk["crv"] = curve.into();
    }
    if let Some(kid) = &key.kid {
        jwk["kid"] = kid.as_str().into();
    }
    let numbers: Vec<(&str, &[u8])> = match shape {
        Shape::Rsa(_) => vec![("n", &key.public), ("e", &key.exponent)],
        Shape::Ec { bytes, .. } => {
            let coordinates = key.public.get(1..).unwrap_or_default().chunks(bytes);
            ["x", "y"].into_iter().zip(coordinates).collect()
        }
        Shape::Ed25519 => vec![("x", &key.public)],
    };
    for (member, number) in numbers {
        jwk[member] = URL_SAFE_NO_PAD.encode(number).into();
    }
    jwk
}

/// Returns a hash of the whole key, including its `kid` and algorithm.
pub fn fingerprint(key: &JwtKey) -> [u8; 16] {
    let (algorithm, kid) = (key.algorithm.to_string(), key.kid.as_deref());
    let mut digest = Sha256::new();
    let parts = [algorithm.as_bytes(), &key.public, &key.exponent];
    for part in parts.into_iter().chain(kid.map(str::as_bytes)) {
        digest.update((part.len() as u64).to_be_bytes());
        digest.update(part);
    }
    *digest.finalize().first_chunk().expect("SHA-256 has 32 bytes")
}

/// Returns the algorithm in the JWK's `alg`, or else the first allowed algorithm for its key type.
fn algorithm(jwk: &Value, allowed: &BTreeSet<JwtAlgorithm>) -> Result<JwtAlgorithm, Unfit> {
    let fits = |algorithm: &JwtAlgorithm| {
        let (kty, curve) = Shape::of(*algorithm).words();
        jwk["kty"] == kty && curve.is_none_or(|curve| jwk["crv"] == curve)
    };
    let mut fitting: Vec<_> = JwtAlgorithm::ALL.iter().copied().filter(fits).collect();
    if fitting.is_empty() {
        return Err(Unfit::KeyType);
    }
    if !jwk["alg"].is_null() {
        let named = jwk["alg"].as_str().and_then(|word| word.parse().ok());
        fitting = vec![named.filter(fits).ok_or(Unfit::Algorithm)?];
    }
    fitting.into_iter().find(|it| allowed.contains(it)).ok_or(Unfit::NotAllowed)
}

fn kid(value: &Value) -> Result<Option<String>, Unfit> {
    match value.as_str() {
        Some(kid) if kid.len() <= KID_MAX && is_plain_line(kid) => Ok(Some(kid.to_owned())),
        None if value.is_null() => Ok(None),
        _ => Err(Unfit::Kid { max: KID_MAX }),
    }
}

/// Returns the validated modulus and exponent of an RSA JWK.
fn rsa(jwk: &Value) -> Result<(Vec<u8>, Vec<u8>), Unfit> {
    // Some libraries write a zero before the modulus (RFC 7518, section 6.3.1.1).
    let number = |member| -> Result<Vec<u8>, Unfit> {
        Ok(bytes(jwk, member)?.into_iter().skip_while(|byte| *byte == 0).collect())
    };
    let bits = |number: &[u8]| {
        number.first().map_or(0, |first| 8 * number.len() - first.leading_zeros() as usize)
    };
    let is_odd = |number: &[u8]| number.last().is_some_and(|last| last % 2 == 1);
    let (modulus, exponent) = (number("n")?, number("e")?);
    if !(2048..=4096).contains(&bits(&modulus)) {
        return Err(Unfit::RsaBits(bits(&modulus)));
    }
    if !(is_odd(&modulus) && is_odd(&exponent) && (2..=32).contains(&bits(&exponent))) {
        return Err(Unfit::RsaNumbers);
    }
    Ok((modulus, exponent))
}

fn sized(jwk: &Value, member: &'static str, expected: usize) -> Result<Vec<u8>, Unfit> {
    let bytes = bytes(jwk, member)?;
    let got = bytes.len();
    if got == expected { Ok(bytes) } else { Err(Unfit::Length { member, expected, got }) }
}

/// Decodes a base64url member of a JWK. Padding is non-standard but harmless here, so it is
/// accepted.
fn bytes(jwk: &Value, member: &'static str) -> Result<Vec<u8>, Unfit> {
    let text = jwk[member].as_str().ok_or(Unfit::Member(member))?;
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).map_err(|_| Unfit::Member(member))
}
