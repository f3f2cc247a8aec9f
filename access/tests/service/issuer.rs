//! The JWT issuer `corp`, for tests that need users and groups.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use crypto::key::{Key, Signed};
use edge::asks;
use serde_json::{Value, json};
use service_fixture::{Caller, TestNode, name};
use terms::{Algorithm, Encoding, Scheme};

use crate::support::parse;

const URL: &str = "https://corp.test";

pub(crate) struct Issuer<'n> {
    node: &'n TestNode,
    key: Key,
}

impl<'n> Issuer<'n> {
    /// Registers the issuer together with its public key, so the node fetches nothing.
    pub(crate) fn register(node: &'n TestNode) -> Self {
        let key = Key::generate(Algorithm::Ed25519).unwrap();
        let x = URL_SAFE_NO_PAD.encode(key.public().unwrap().raw());
        let asked = parse(json!({
            "kind": "jwt", "url": URL, "audiences": ["strongroom"],
            "keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": x}],
            "groups": {"claim": "groups"}, "mfa": {"amr": ["mfa"]},
        }));
        node.root().send(&asks::PutIssuer { name: name("corp"), asked }).unwrap();
        Self { node, key }
    }

    /// `user:corp/<subject>`, with a JWT that is valid for ten minutes and has these additional claims.
    pub(crate) fn user(&self, subject: &str, mut claims: Value) -> Caller<'n> {
        let now = self.node.now().0 / 1_000;
        (claims["iss"], claims["aud"]) = (URL.into(), "strongroom".into());
        (claims["sub"], claims["iat"], claims["exp"]) =
            (subject.into(), now.into(), (now + 600).into());
        let header = json!({"alg": "EdDSA", "typ": "JWT", "kid": "1"});
        let input = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let message = Signed::Message(input.as_bytes());
        let signature = self.key.sign(Scheme::Ed25519, message, &[], Encoding::Raw).unwrap();
        let jwt = format!("{input}.{}", URL_SAFE_NO_PAD.encode(signature));
        self.node.root().with_bearer(&jwt, &format!("user:corp/{subject}"))
    }
}
