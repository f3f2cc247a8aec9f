use std::collections::BTreeSet;

use model_types::issuer::JwtAlgorithm::{self, EdDsa, Es256, Es384, Ps256, Rs256, Rs512};
use model_types::issuer::JwtKey;
use serde_json::{Value, json};

use super::signer::{Signer, all, encode, with};
use crate::{IssuerConfigError, fingerprint, jwks_uri, read_key, read_keys, write_key};

#[test]
fn jwk_round_trips() {
    for algorithm in JwtAlgorithm::ALL {
        let jwk = Signer::new(*algorithm).jwk();
        for jwk in [with(jwk.clone(), &json!({"kid": null})), jwk] {
            assert_eq!(write_key(&read_key(&jwk, &all()).unwrap()), jwk);
        }
    }
}

#[test]
fn invalid_jwks_get_specific_errors() {
    let modulus = |first: u8, rest| encode([vec![first], vec![0xff; rest]].concat());
    for (algorithm, changes, expected_error) in [
        (Rs256, json!({"kty": null}), Some(IssuerConfigError::InvalidJwk)),
        (Rs256, json!({"kty": "oct", "k": "AA"}), Some(IssuerConfigError::Symmetric)),
        (Rs256, json!({"p": "AA"}), Some(IssuerConfigError::Private("p"))),
        (EdDsa, json!({"d": "AA"}), Some(IssuerConfigError::Private("d"))),
        (Rs256, json!({"use": "enc"}), Some(IssuerConfigError::NotForSigning)),
        (Rs256, json!({"key_ops": ["encrypt"]}), Some(IssuerConfigError::NotForSigning)),
        (Rs256, json!({"use": null, "key_ops": ["verify"], "x5c": ["AA"]}), None),
        (Rs256, json!({"alg": "HS256"}), Some(IssuerConfigError::Algorithm)),
        (Es256, json!({"alg": "ES384"}), Some(IssuerConfigError::Algorithm)),
        (Es256, json!({"crv": "secp256k1"}), Some(IssuerConfigError::KeyType)),
        (EdDsa, json!({"crv": "X25519"}), Some(IssuerConfigError::KeyType)),
        (EdDsa, json!({"kid": "a\nb"}), Some(IssuerConfigError::Kid { max: 255 })),
        (EdDsa, json!({"kid": "a".repeat(256)}), Some(IssuerConfigError::Kid { max: 255 })),
        (
            EdDsa,
            json!({"x": "AA"}),
            Some(IssuerConfigError::Length { member: "x", expected: 32, got: 1 }),
        ),
        (Es256, json!({"y": null}), Some(IssuerConfigError::Member("y"))),
        (Es256, json!({"y": encode([1; 32])}), Some(IssuerConfigError::Point)),
        (Rs256, json!({"n": "+/"}), Some(IssuerConfigError::Member("n"))),
        (Rs256, json!({"n": modulus(0x7f, 255)}), Some(IssuerConfigError::RsaBits(2047))),
        (Rs256, json!({"n": modulus(0, 512)}), None),
        (Rs256, json!({"n": modulus(1, 512)}), Some(IssuerConfigError::RsaBits(4097))),
        (Rs256, json!({"n": encode([0xfe; 256])}), Some(IssuerConfigError::RsaNumbers)),
        (Rs256, json!({"e": encode([1])}), Some(IssuerConfigError::RsaNumbers)),
        (Rs256, json!({"e": encode([4])}), Some(IssuerConfigError::RsaNumbers)),
        (Rs256, json!({"e": encode([1; 5])}), Some(IssuerConfigError::RsaNumbers)),
    ] {
        let jwk = with(Signer::new(algorithm).jwk(), &changes);
        assert_eq!(read_key(&jwk, &all()).err(), expected_error, "{changes}");
    }
    assert_eq!(read_key(&json!("text"), &all()), Err(IssuerConfigError::InvalidJwk));
}

#[test]
fn a_key_without_alg_gets_the_first_that_is_allowed() {
    for (generated, alg, allowed, expected) in [
        (Ps256, None, all(), Ok(Rs256)),
        (Rs256, None, [Ps256, Rs512].into(), Ok(Rs512)),
        (Es384, None, all(), Ok(Es384)),
        (Es384, None, [Es256].into(), Err(IssuerConfigError::NotAllowed)),
        (Rs256, Some("RS256"), [Ps256].into(), Err(IssuerConfigError::NotAllowed)),
    ] {
        let jwk = with(Signer::new(generated).jwk(), &json!({"alg": alg}));
        assert_eq!(read_key(&jwk, &allowed).map(|key| key.algorithm), expected, "{allowed:?}");
    }
}

#[test]
fn a_fetched_set_yields_its_usable_keys_in_order() {
    let read =
        |keys: &[Value]| read_keys(json!({"keys": keys}).to_string().as_bytes(), &[EdDsa].into());
    let good: Vec<_> = (0..17).map(|_| Signer::new(EdDsa).jwk()).collect();
    let skipped = [json!({"use": "enc"}), json!({"d": "AA"}), json!({"x": "AA"})]
        .map(|changes| with(good[16].clone(), &changes));
    let mixed = [&good[..16], &good[..2], &skipped, &[Signer::new(Es256).jwk(), json!(7)]].concat();
    let mut expected: Vec<_> = good[..16].iter().map(|it| read_key(it, &all()).unwrap()).collect();
    expected.sort();
    assert_eq!(read(&mixed), Ok(expected));
    assert_eq!(read(&good), Err(IssuerConfigError::TooManyKeys(17)));
    assert_eq!(read(&[]), Ok(vec![]));
    for text in ["", "<html>", "{}", "[]", r#"{"keys":{}}"#, r#"{"keys":[],"keys":[]}"#] {
        assert_eq!(
            read_keys(text.as_bytes(), &all()),
            Err(IssuerConfigError::InvalidJwks),
            "{text}"
        );
    }
}

#[test]
fn a_fingerprint_covers_the_whole_key() {
    let key = Signer::new(Rs256).key();
    let keys = [
        JwtKey { kid: None, ..key.clone() },
        JwtKey { kid: Some(String::new()), ..key.clone() },
        JwtKey { algorithm: Ps256, ..key.clone() },
        JwtKey { exponent: vec![3], ..key.clone() },
        JwtKey { public: vec![3], ..key.clone() },
        key.clone(),
        key,
    ];
    assert_eq!(keys.iter().map(fingerprint).collect::<BTreeSet<_>>().len(), keys.len() - 1);
}

#[test]
fn a_discovery_document_must_name_its_issuer() {
    let issuer = "https://id.example";
    let keys = "https://id.example/keys";
    for (changes, expected) in [
        (json!({}), Ok(keys.to_owned())),
        (json!({"issuer": "https://id.example/"}), Err(IssuerConfigError::IssuerMismatch)),
        (json!({"issuer": null}), Err(IssuerConfigError::InvalidDiscovery)),
        (json!({"jwks_uri": null}), Err(IssuerConfigError::InvalidDiscovery)),
        (json!({"jwks_uri": "https://id.example/\r\n"}), Err(IssuerConfigError::InvalidDiscovery)),
    ] {
        let document = with(json!({"issuer": issuer, "jwks_uri": keys}), &changes).to_string();
        assert_eq!(jwks_uri(document.as_bytes(), issuer), expected, "{changes}");
    }
}
