use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model_types::issuer::JwtAlgorithm::{self, EdDsa, Es256, Es384, Ps256, Rs256};
use model_types::issuer::{JwtKey, JwtRules};
use model_types::limits::JWT_MAX;
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::{Config, RngSeed, TestRunner};
use serde_json::json;

use super::signer::{NOW, Signer, encode, good_claims, rules, verify};
use crate::{CredentialError, Jwt, is_jwt};

fn signer_of(text: impl AsRef<[u8]>, keys: &[JwtKey]) -> Result<usize, CredentialError> {
    verify(text, &rules(), keys, NOW).map(|(_, index)| index)
}

#[test]
fn each_algorithm_verifies_with_its_own_key_only() {
    let signers: Vec<_> = JwtAlgorithm::ALL.iter().copied().map(Signer::new).collect();
    let keys: Vec<_> = signers.iter().map(Signer::key).collect();
    for (index, signer) in signers.iter().enumerate() {
        let text = signer.good();
        let mut others = keys.clone();
        let own = others.remove(index);
        assert!(is_jwt(text.as_bytes()));
        assert_eq!(signer_of(&text, &keys), Ok(index), "{}", own.algorithm);
        assert_eq!(signer_of(&text, &others), Err(CredentialError::Algorithm), "{}", own.algorithm);
    }
}

#[test]
fn bad_header_is_rejected_before_key_lookup() {
    let signer = Signer::new(EdDsa);
    for (header, expected_error) in [
        (json!({"alg": "none"}), Some(CredentialError::Algorithm)),
        (json!({"alg": "HS256"}), Some(CredentialError::Algorithm)),
        (json!({"alg": "eddsa"}), Some(CredentialError::Algorithm)),
        (json!({"alg": null}), Some(CredentialError::Algorithm)),
        (json!({"jku": "https://id.example/keys"}), Some(CredentialError::Header("jku"))),
        (json!({"x5u": "https://id.example/chain"}), Some(CredentialError::Header("x5u"))),
        (json!({"jwk": signer.jwk()}), Some(CredentialError::Header("jwk"))),
        (json!({"crit": []}), Some(CredentialError::Header("crit"))),
        (json!({"b64": true}), Some(CredentialError::Header("b64"))),
        (json!({"cty": "JWT"}), Some(CredentialError::Header("cty"))),
        (json!({"cty": "Application/jwt"}), Some(CredentialError::Header("cty"))),
        (json!({"typ": "logout+jwt"}), Some(CredentialError::Header("typ"))),
        (json!({"kid": 7}), Some(CredentialError::Malformed)),
        (json!({"typ": "at+jwt", "x5c": ["AA"], "x5t": "AA"}), None),
    ] {
        let text = signer.jwt(&header, &json!({}));
        assert_eq!(Jwt::parse(text.as_bytes()).err(), expected_error, "{header}");
    }
}

#[test]
fn public_key_is_never_used_as_hmac_secret() {
    let key = Signer::new(Rs256).key();
    let secret = hmac::Key::new(hmac::HMAC_SHA256, &key.public);
    for (alg, expected_error) in
        [("HS256", CredentialError::Algorithm), ("RS256", CredentialError::Signature)]
    {
        let header = json!({"alg": alg, "kid": "k"}).to_string();
        let signed = format!("{}.{}", encode(header), encode(good_claims().to_string()));
        for tag in [encode(hmac::sign(&secret, signed.as_bytes())), String::new()] {
            let text = format!("{signed}.{tag}");
            assert_eq!(signer_of(text, std::slice::from_ref(&key)), Err(expected_error));
        }
    }
}

#[test]
fn only_a_missing_key_reports_unknown_key() {
    let signer = Signer::new(Es256);
    let own = signer.key();
    let unrelated = Signer::new(Es256).key();
    let rsa = Signer::new(Ps256).key();
    let renamed = JwtKey { kid: Some("old".into()), ..own.clone() };
    for (kid, keys, expected) in [
        (Some("k"), vec![], Err(CredentialError::UnknownKey)),
        (None, vec![], Err(CredentialError::UnknownKey)),
        (Some("k"), vec![renamed.clone()], Err(CredentialError::UnknownKey)),
        (Some("k"), vec![renamed.clone(), unrelated.clone()], Err(CredentialError::Signature)),
        (Some("k"), vec![unrelated.clone(), own.clone()], Ok(1)),
        (None, vec![rsa.clone(), unrelated.clone(), renamed], Ok(2)),
        (None, vec![unrelated], Err(CredentialError::Signature)),
        (None, vec![rsa], Err(CredentialError::Algorithm)),
    ] {
        let text = signer.jwt(&json!({"kid": kid}), &json!({}));
        assert_eq!(signer_of(text, &keys), expected, "{kid:?} {keys:?}");
    }
    let narrowed = JwtRules { algorithms: [Rs256].into(), ..rules() };
    assert_eq!(verify(signer.good(), &narrowed, &[own], NOW), Err(CredentialError::Algorithm));
}

#[test]
fn ambiguous_json_is_rejected() {
    let signer = Signer::new(EdDsa);
    let header = r#"{"alg":"EdDSA"}"#;
    let claims = |more: &str| format!("{{{more},{}", &good_claims().to_string()[1..]);
    let good = claims(r#""a":{"b":[1,-1,0.5,null,true]}"#);
    assert_eq!(signer_of(signer.sign(header, &good), &[signer.key()]), Ok(0));
    for (header, claims) in [
        (r#"{"alg":"none","alg":"EdDSA"}"#, good.clone()),
        (r#"["EdDSA"]"#, good.clone()),
        (header, claims(r#""sub":"root""#)),
        (header, claims(r#""s\u0075b":"root""#)),
        (header, claims(r#""a":[{"b":1,"b":1}]"#)),
        (header, claims(&format!(r#""a":{}{}"#, "[".repeat(2_000), "]".repeat(2_000)))),
        (header, format!("{good}{{}}")),
    ] {
        let text = signer.sign(header, &claims);
        assert_eq!(
            Jwt::parse(text.as_bytes()).err(),
            Some(CredentialError::Malformed),
            "{header} {claims}"
        );
    }
}

#[test]
fn oversized_jwt_is_rejected() {
    let signer = Signer::new(EdDsa);
    let texts = (12_044..12_144).map(|n| signer.jwt(&json!({}), &json!({"a": "a".repeat(n)})));
    let (short, long): (Vec<_>, Vec<_>) = texts.partition(|text| text.len() <= JWT_MAX);
    assert!(Jwt::parse(short.last().unwrap().as_bytes()).is_ok());
    assert_eq!(
        Jwt::parse(long[0].as_bytes()).err(),
        Some(CredentialError::JwtTooLarge(long[0].len()))
    );
}

#[test]
fn signature_encoding_is_canonical() {
    for algorithm in JwtAlgorithm::ALL {
        let signer = Signer::new(*algorithm);
        let text = signer.good();
        let keys = [signer.key()];
        let (head, tail) = text.rsplit_once('.').unwrap();
        let signature = URL_SAFE_NO_PAD.decode(tail).unwrap();
        let longer = [[&[0], &signature[..]].concat(), [&signature[..], &[0]].concat()];
        let others = (["=", "==", ".", "\n", " "].map(|end| format!("{text}{end}")).into_iter())
            .chain(longer.map(|signature| format!("{head}.{}", encode(signature))))
            .chain(('!'..='~').map(|last| format!("{}{last}", &text[..text.len() - 1])));
        for other in others.filter(|other| *other != text) {
            assert!(signer_of(&other, &keys).is_err(), "{other}");
        }
    }
}

/// Adds two big-endian numbers of equal length. Returns `None` on overflow.
fn sum(first: &[u8], second: &[u8]) -> Option<Vec<u8>> {
    let mut sum = first.to_vec();
    let mut carry = false;
    for (byte, more) in sum.iter_mut().zip(second).rev() {
        (*byte, carry) = byte.carrying_add(*more, carry);
    }
    (!carry).then_some(sum)
}

#[test]
fn rsa_and_ed25519_signatures_are_not_malleable() {
    type Rewrite = fn(&[u8], &JwtKey) -> Option<Vec<u8>>;
    let shortened: Rewrite = |signature, _| signature.strip_prefix(&[0]).map(<[u8]>::to_vec);
    let plus_modulus: Rewrite = |signature, key| sum(signature, &key.public);
    let plus_order: Rewrite = |signature, _| {
        let order = [1 << 124, 0x14de_f9de_a2f7_9cd6_5812_631a_5cf5_d3ed].map(u128::to_be_bytes);
        let s: Vec<_> = signature[32..].iter().rev().copied().collect();
        let s = sum(&s, order.as_flattened())?;
        Some(signature[..32].iter().chain(s.iter().rev()).copied().collect())
    };
    for (algorithm, rewrite) in [
        (Rs256, shortened),
        (Ps256, shortened),
        (Rs256, plus_modulus),
        (Ps256, plus_modulus),
        (EdDsa, plus_order),
    ] {
        let signer = Signer::new(algorithm);
        let keys = [signer.key()];
        let other = (0..u32::MAX).find_map(|id| {
            let text = signer.jwt(&json!({}), &json!({"jti": id}));
            let (head, tail) = text.rsplit_once('.').unwrap();
            let signature = rewrite(&URL_SAFE_NO_PAD.decode(tail).unwrap(), &keys[0])?;
            Some(format!("{head}.{}", encode(signature)))
        });
        assert_eq!(
            signer_of(other.unwrap(), &keys),
            Err(CredentialError::Signature),
            "{algorithm}"
        );
    }
}

#[test]
fn malleated_ecdsa_jwt_verifies_and_round_trips() {
    let malleated = |text: &[u8]| Jwt::parse(text).unwrap().malleated();
    for algorithm in [Es256, Es384] {
        let signer = Signer::new(algorithm);
        for _ in 0..50 {
            let text = signer.good().into_bytes();
            let other = malleated(&text).unwrap();
            assert_ne!(other, text);
            assert_eq!(
                (signer_of(&other, &[signer.key()]), malleated(&other)),
                (Ok(0), Some(text))
            );
        }
        let text = signer.good();
        for signature in [&[][..], &[1; 40], &[0; 64], &[0xff; 64], &[0xff; 96]] {
            let text = format!("{}.{}", text.rsplit_once('.').unwrap().0, encode(signature));
            assert_eq!(malleated(text.as_bytes()), None);
        }
    }
    assert_eq!(malleated(Signer::new(EdDsa).good().as_bytes()), None);
}

#[test]
fn no_jwt_with_a_changed_byte_verifies() {
    let signers = JwtAlgorithm::ALL.iter().copied().map(Signer::new);
    let issued: Vec<_> = signers.map(|it| (it.good().into_bytes(), [it.key()])).collect();
    let config = Config {
        cases: 4_000,
        rng_seed: RngSeed::Fixed(18),
        failure_persistence: None,
        ..Config::default()
    };
    let changes = (any::<Index>(), any::<Index>(), b'-'..=b'z');
    let outcome = TestRunner::new(config).run(&changes, |(which, at, byte)| {
        let (text, keys) = which.get(&issued);
        let mut changed = text.clone();
        *at.get_mut(&mut changed) = byte;
        let is_accepted = signer_of(&changed, keys).is_ok();
        prop_assert_eq!(is_accepted, changed == *text, "{}", changed.escape_ascii());
        Ok(())
    });
    outcome.unwrap();
}

#[test]
fn native_tokens_are_not_detected_as_jwts() {
    for text in ["sr.id.secret", "eyJ.a", "eyJ.a.b.c.d", ""] {
        assert!(!is_jwt(text.as_bytes()), "{text}");
    }
}

#[test]
fn debug_shows_no_part_of_a_jwt() {
    let text = Signer::new(EdDsa).good();
    let jwt = Jwt::parse(text.as_bytes()).unwrap();
    assert_eq!((jwt.issuer(), jwt.kid()), ("https://id.example", Some("k")));
    assert_eq!(format!("{jwt:?}"), "Jwt { algorithm: EdDsa, .. }");
}
