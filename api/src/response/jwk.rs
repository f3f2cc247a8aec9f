//! Renders public keys as JSON Web Keys, including fields such as `alg` that JOSE libraries use to
//! select a key.

use std::collections::BTreeMap;

use crypto::key::PublicKey;
use gateway::PublicVersion;
use model_types::{Algorithm, KeyUse, Purpose, Scheme};

type Jwk = BTreeMap<String, String>;

/// Builds the JWK of a key version. Signing keys always get an `alg` field, because JOSE libraries
/// would otherwise guess the algorithm.
pub(crate) fn render(public: &PublicVersion) -> Jwk {
    let PublicVersion { key, version, algorithm, purpose, raw, .. } = public;
    let signs = KeyUse::Sign.is_supported_by(*algorithm, *purpose);
    let mut jwk = PublicKey::new(*algorithm, raw.clone()).jwk();
    jwk.insert("kid".into(), format!("{key}:{version}"));
    if *purpose != Purpose::SignAndEncrypt {
        jwk.insert("use".into(), if signs { "sig" } else { "enc" }.into());
    }
    if signs && let Some(name) = jws_algorithm(public) {
        jwk.insert("alg".into(), name.into());
    }
    jwk
}

/// Builds the JWKS entries of a key version. A key that both signs and encrypts gets two, because
/// strict JOSE libraries do not encrypt with a JWK whose `alg` is a signature algorithm.
pub(crate) fn set_entries(public: &PublicVersion) -> Vec<Jwk> {
    let mut entries = vec![render(public)];
    if public.purpose == Purpose::SignAndEncrypt {
        let mut jwk = PublicKey::new(public.algorithm, public.raw.clone()).jwk();
        jwk.insert("kid".into(), format!("{}:{}:enc", public.key, public.version));
        jwk.insert("use".into(), "enc".into());
        entries.push(jwk);
    }
    entries
}

/// Returns the JWS algorithm name to add to a key's JWK. Returns `None` for ML-DSA, because its JWK
/// encoding already includes `alg`.
fn jws_algorithm(public: &PublicVersion) -> Option<&'static str> {
    const CURVES: [(&str, Algorithm); 5] = [
        ("ES256", Algorithm::EcdsaP256),
        ("ES384", Algorithm::EcdsaP384),
        ("ES512", Algorithm::EcdsaP521),
        ("ES256K", Algorithm::EcdsaSecp256k1),
        ("EdDSA", Algorithm::Ed25519),
    ];
    if let Some((name, _)) = CURVES.iter().find(|(_, curve)| *curve == public.algorithm) {
        return Some(name);
    }
    let scheme = public.jws_scheme.or(public.algorithm.signing_schemes().first().copied())?;
    Scheme::RSA_JWS.iter().find(|(_, known)| *known == scheme).map(|(name, _)| *name)
}
