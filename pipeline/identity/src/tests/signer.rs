//! A JWT issuer for tests.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::KeySize;
use aws_lc_rs::signature::{self as aws, EcdsaKeyPair, Ed25519KeyPair, KeyPair, RsaKeyPair};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use der::Decode;
use der::asn1::UintRef;
use model_types::issuer::{GroupPatterns, JwtAlgorithm, JwtKey, JwtOptions, JwtRules};
use model_types::{Span, Time};
use serde_json::{Value, json};

use crate::{CredentialError, Identity, Jwt, read_key};

pub(super) const SECONDS: u64 = 1_800_000_000;
pub(super) const NOW: Time = Time(SECONDS * 1000);

static RSA: LazyLock<RsaKeyPair> =
    LazyLock::new(|| RsaKeyPair::generate(KeySize::Rsa2048).unwrap());

enum Pair {
    Rsa(&'static dyn aws::RsaEncoding),
    Ec(EcdsaKeyPair, &'static str),
    Ed(Ed25519KeyPair),
}

pub(super) struct Signer {
    algorithm: JwtAlgorithm,
    pair: Pair,
}

impl Signer {
    pub(super) fn new(algorithm: JwtAlgorithm) -> Self {
        let ec = |scheme, curve| Pair::Ec(EcdsaKeyPair::generate(scheme).unwrap(), curve);
        let pair = match algorithm {
            JwtAlgorithm::Rs256 => Pair::Rsa(&aws::RSA_PKCS1_SHA256),
            JwtAlgorithm::Rs384 => Pair::Rsa(&aws::RSA_PKCS1_SHA384),
            JwtAlgorithm::Rs512 => Pair::Rsa(&aws::RSA_PKCS1_SHA512),
            JwtAlgorithm::Ps256 => Pair::Rsa(&aws::RSA_PSS_SHA256),
            JwtAlgorithm::Ps384 => Pair::Rsa(&aws::RSA_PSS_SHA384),
            JwtAlgorithm::Ps512 => Pair::Rsa(&aws::RSA_PSS_SHA512),
            JwtAlgorithm::Es256 => ec(&aws::ECDSA_P256_SHA256_FIXED_SIGNING, "P-256"),
            JwtAlgorithm::Es384 => ec(&aws::ECDSA_P384_SHA384_FIXED_SIGNING, "P-384"),
            JwtAlgorithm::EdDsa => Pair::Ed(Ed25519KeyPair::generate().unwrap()),
        };
        Self { algorithm, pair }
    }

    pub(super) fn jwk(&self) -> Value {
        let public = match &self.pair {
            Pair::Rsa(_) => {
                let numbers = Vec::<UintRef<'_>>::from_der(RSA.public_key().as_ref()).unwrap();
                let modulus = numbers[0].as_bytes();
                json!({"kty": "RSA", "n": encode(modulus), "e": "AQAB"})
            }
            Pair::Ec(pair, curve) => {
                let point = &pair.public_key().as_ref()[1..];
                let (x, y) = point.split_at(point.len() / 2);
                json!({"kty": "EC", "crv": curve, "x": encode(x), "y": encode(y)})
            }
            Pair::Ed(pair) => {
                json!({"kty": "OKP", "crv": "Ed25519", "x": encode(pair.public_key())})
            }
        };
        with(public, &json!({"kid": "k", "use": "sig", "alg": self.algorithm.to_string()}))
    }

    pub(super) fn key(&self) -> JwtKey {
        read_key(&self.jwk(), &all()).unwrap()
    }

    /// Signs a valid JWT after applying these overrides to its header and claims.
    pub(super) fn jwt(&self, header: &Value, claims: &Value) -> String {
        let header = with(json!({"alg": self.algorithm.to_string(), "kid": "k"}), header);
        self.sign(&header.to_string(), &with(good_claims(), claims).to_string())
    }

    pub(super) fn good(&self) -> String {
        self.jwt(&json!({}), &json!({}))
    }

    pub(super) fn sign(&self, header: &str, claims: &str) -> String {
        let signed = format!("{}.{}", encode(header), encode(claims));
        let random = SystemRandom::new();
        let signature = match &self.pair {
            Pair::Rsa(padding) => {
                let mut signature = vec![0; RSA.public_modulus_len()];
                RSA.sign(*padding, &random, signed.as_bytes(), &mut signature).unwrap();
                encode(signature)
            }
            Pair::Ec(pair, _) => encode(pair.sign(&random, signed.as_bytes()).unwrap()),
            Pair::Ed(pair) => encode(pair.sign(signed.as_bytes())),
        };
        format!("{signed}.{signature}")
    }
}

pub(super) fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// Merges `changes` into a JSON object. A `null` value removes the member.
pub(super) fn with(mut object: Value, changes: &Value) -> Value {
    let members = object.as_object_mut().unwrap();
    members.extend(changes.as_object().unwrap().clone());
    members.retain(|_, value| !value.is_null());
    object
}

pub(super) fn all() -> BTreeSet<JwtAlgorithm> {
    JwtAlgorithm::ALL.iter().copied().collect()
}

pub(super) fn good_claims() -> Value {
    json!({"iss": "https://id.example", "aud": "kms", "sub": "alice", "iat": SECONDS, "exp": SECONDS + 600})
}

pub(super) fn rules() -> JwtRules {
    JwtRules {
        url: "https://id.example".into(),
        audiences: ["kms".into(), "strongroom".into()].into(),
        algorithms: all(),
        max_age: Span::from_hours(1),
        subject_claim: "sub".into(),
        groups_claim: Some("groups".into()),
        mfa_amr: ["otp".into()].into(),
        mfa_acr: ["gold".into()].into(),
    }
}

pub(super) fn verify(
    text: impl AsRef<[u8]>,
    rules: &JwtRules,
    keys: &[JwtKey],
    now: Time,
) -> Result<(Identity, usize), CredentialError> {
    let patterns = GroupPatterns::from([("b*".into(), "builders".into())]);
    Jwt::parse(text.as_ref())?.verify(rules, &JwtOptions::default(), keys, &patterns, now)
}
