//! Creates and signs JWTs for tests, as an identity provider would.

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::KeySize;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair, RSA_PKCS1_SHA256,
    RsaKeyPair,
};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};
use wire::{IssuerGroups, IssuerKind, IssuerMfa, PutIssuer};

use super::template::{AUDIENCE, blank, now};

const LIFETIME_SECONDS: u64 = 50 * 60;
/// The byte range of the modulus in a DER-encoded 2048-bit `RSAPublicKey`.
const MODULUS: std::ops::Range<usize> = 9..9 + 256;

/// A JWT signing key with a unique `kid`. Signers with the same `url` act as keys of the same
/// issuer.
#[derive(Debug)]
pub struct Signer {
    /// The `iss` claim of the signed JWTs.
    pub url: String,
    pub kid: String,
    key: Key,
}

#[derive(Debug)]
enum Key {
    Es256(EcdsaKeyPair),
    Rs256(RsaKeyPair),
    EdDsa(Ed25519KeyPair),
}

impl Signer {
    pub fn es256(url: &str) -> Self {
        let key = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).expect("a key");
        Self::new(url, Key::Es256(key))
    }

    pub fn rs256(url: &str) -> Self {
        Self::new(url, Key::Rs256(RsaKeyPair::generate(KeySize::Rsa2048).expect("a key")))
    }

    pub fn eddsa(url: &str) -> Self {
        Self::new(url, Key::EdDsa(Ed25519KeyPair::generate().expect("a key")))
    }

    fn new(url: &str, key: Key) -> Self {
        Self { url: url.to_owned(), kid: unique(), key }
    }

    /// Returns an issuer configuration with this public key inline. Groups come from the `groups`
    /// claim, and `"amr": ["mfa"]` indicates a second factor.
    pub fn issuer(&self) -> PutIssuer {
        PutIssuer { keys: Some(vec![self.jwk()]), ..discovery_issuer(&self.url) }
    }

    /// Returns a valid JWT for `subject` with a unique `jti`.
    pub fn jwt(&self, subject: &str) -> String {
        self.jwt_with(subject, &json!({}))
    }

    /// Returns a JWT for `subject` with the claims in `changes` added or replaced. A `null` value
    /// removes a claim.
    pub fn jwt_with(&self, subject: &str, changes: &Value) -> String {
        self.sign(&self.header(), &self.claims(subject, changes))
    }

    pub fn header(&self) -> Value {
        json!({ "alg": self.algorithm(), "typ": "JWT", "kid": self.kid })
    }

    /// Returns valid JWT claims for `subject`, with `changes` applied. A `null` value removes a
    /// claim.
    pub fn claims(&self, subject: &str, changes: &Value) -> Value {
        let now = now();
        let mut claims = json!({
            "iss": self.url, "aud": AUDIENCE, "sub": subject,
            "iat": now, "exp": now + LIFETIME_SECONDS, "jti": unique(),
        });
        let all = claims.as_object_mut().expect("an object");
        all.extend(changes.as_object().expect("changes are an object").clone());
        all.retain(|_, value| !value.is_null());
        claims
    }

    /// Signs a JWT with this key's algorithm, ignoring the `alg` in `header`.
    pub fn sign(&self, header: &Value, claims: &Value) -> String {
        self.sign_text(header, &claims.to_string())
    }

    /// Like [`Signer::sign`], for a payload that need not be JSON.
    pub fn sign_text(&self, header: &Value, payload: &str) -> String {
        let signed = format!("{}.{}", encoded(header.to_string()), encoded(payload));
        let message = signed.as_bytes();
        let random = SystemRandom::new();
        let signature = match &self.key {
            Key::Es256(key) => encoded(key.sign(&random, message).expect("signed")),
            Key::EdDsa(key) => encoded(key.sign(message)),
            Key::Rs256(key) => {
                let mut signature = vec![0; key.public_modulus_len()];
                key.sign(&RSA_PKCS1_SHA256, &random, message, &mut signature).expect("signed");
                encoded(signature)
            }
        };
        format!("{signed}.{signature}")
    }

    pub fn jwk(&self) -> Value {
        let public = self.public();
        let mut jwk = match &self.key {
            Key::Es256(_) => {
                let (x, y) = public[1..].split_at(32);
                json!({ "kty": "EC", "crv": "P-256", "x": encoded(x), "y": encoded(y) })
            }
            Key::Rs256(_) => json!({ "kty": "RSA", "n": encoded(&public[MODULUS]), "e": "AQAB" }),
            Key::EdDsa(_) => json!({ "kty": "OKP", "crv": "Ed25519", "x": encoded(public) }),
        };
        jwk["kid"] = json!(self.kid);
        jwk["alg"] = json!(self.algorithm());
        jwk["use"] = json!("sig");
        jwk
    }

    /// Returns the public key: DER `RSAPublicKey` for RSA, the uncompressed point for ECDSA, or the
    /// raw 32 bytes for Ed25519.
    pub fn public(&self) -> &[u8] {
        match &self.key {
            Key::Es256(key) => key.public_key().as_ref(),
            Key::Rs256(key) => key.public_key().as_ref(),
            Key::EdDsa(key) => key.public_key().as_ref(),
        }
    }

    fn algorithm(&self) -> &'static str {
        match self.key {
            Key::Es256(_) => "ES256",
            Key::Rs256(_) => "RS256",
            Key::EdDsa(_) => "EdDSA",
        }
    }
}

/// Returns the API request body that registers a JWT issuer whose public keys are found by OIDC
/// discovery at `url`.
pub(super) fn discovery_issuer(url: &str) -> PutIssuer {
    PutIssuer {
        url: Some(url.to_owned()),
        audiences: vec![AUDIENCE.to_owned()],
        groups: Some(IssuerGroups { claim: Some("groups".to_owned()), ..IssuerGroups::default() }),
        mfa: Some(IssuerMfa { amr: vec!["mfa".to_owned()], ..IssuerMfa::default() }),
        ..blank(IssuerKind::Jwt)
    }
}

/// Encodes one JWT segment as unpadded base64url.
pub fn encoded(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

fn unique() -> String {
    format!("{:016x}", getrandom::u64().expect("the operating system has randomness"))
}
