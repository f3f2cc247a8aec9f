//! Warns about mistakes in the key labels that control how a key is published in the cluster's JSON
//! Web Key Set (JWKS).

use wire::{Algorithm, Key, Scheme, Word};

use crate::display::output::notice;

pub(super) fn warn(key: &Key) {
    let Word::Known(algorithm) = key.algorithm else { return };
    for (name, value) in &key.labels {
        if let Some(problem) = label_problem(algorithm, name, value) {
            notice(format!("warning: the label {name}={value} {problem}"));
        }
    }
}

fn label_problem(algorithm: Algorithm, name: &str, value: &str) -> Option<&'static str> {
    let is_rsa = algorithm.signing_schemes().contains(&Scheme::RsaPssSha256);
    let common_curves = [
        Algorithm::EcdsaP256,
        Algorithm::EcdsaP384,
        Algorithm::EcdsaP521,
        Algorithm::EcdhP256,
        Algorithm::EcdhP384,
        Algorithm::EcdhP521,
        Algorithm::Ed25519,
    ];
    match (name, value) {
        ("jwks", "true") if !algorithm.has_public_key() => {
            Some("has no effect: the key has no public key")
        }
        ("jwks", "true") if !is_rsa && !common_curves.contains(&algorithm) => Some(
            "publishes a key type for which some libraries, such as go-jose, reject the whole JWKS. \
             Keep such keys in a namespace of their own, which has its own JWKS",
        ),
        ("jwks", _) if !["true", "false"].contains(&value) => {
            Some("has no effect: only jwks=true publishes a key")
        }
        (Scheme::JWT_LABEL, _) if !is_rsa => Some("has no effect: it applies to RSA keys only"),
        (Scheme::JWT_LABEL, _) if Scheme::from_rsa_jws(value).is_none() => {
            Some("has no effect: it must be PS256, PS384, PS512, RS256, RS384 or RS512")
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_surprising_labels_get_a_warning() {
        for (algorithm, name, value, expected) in [
            (Algorithm::EcdsaSecp256k1, "jwks", "true", "go-jose"),
            (Algorithm::X25519, "jwks", "true", "go-jose"),
            (Algorithm::HmacSha256, "jwks", "true", "no public key"),
            (Algorithm::Ed25519, "jwks", "True", "only jwks=true"),
            (Algorithm::Ed25519, "jwt-alg", "RS256", "RSA keys only"),
            (Algorithm::Rsa2048, "jwt-alg", "rs256", "must be PS256"),
        ] {
            assert!(label_problem(algorithm, name, value).unwrap().contains(expected));
        }
        assert_eq!(label_problem(Algorithm::Ed25519, "jwks", "true"), None);
        assert_eq!(label_problem(Algorithm::Rsa2048, "jwt-alg", "RS256"), None);
    }
}
