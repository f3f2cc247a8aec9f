//! A JWT issuer, usually named `corp`, for tests that need users and groups.

use access_service::messages;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use crypto::key::{Key, SigningInput};
use gateway::requests;
use model_types::{Algorithm, Encoding, Scheme};
use serde_json::{Value, json};
use service_fixture::{Caller, TestNode, name};

use crate::support::parse;

pub(crate) struct TestIssuer<'n> {
    node: &'n TestNode,
    name: &'static str,
    key: Key,
}

impl<'n> TestIssuer<'n> {
    /// Registers the issuer together with its public key, so the node fetches nothing.
    pub(crate) fn register(node: &'n TestNode) -> Self {
        Self::register_as(node, "corp")
    }

    pub(crate) fn register_as(node: &'n TestNode, name: &'static str) -> Self {
        let issuer = Self { node, name, key: Key::generate(Algorithm::Ed25519).unwrap() };
        issuer.put(&json!({})).unwrap();
        issuer
    }

    fn url(&self) -> String {
        format!("https://{}.test", self.name)
    }

    pub(crate) fn jwk(&self) -> Value {
        let x = URL_SAFE_NO_PAD.encode(self.key.public().unwrap().raw());
        json!({"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": x})
    }

    /// Stores the test issuer, with `changes` overriding its default configuration.
    pub(crate) fn put(&self, changes: &Value) -> Result<messages::Issuer, pipeline::Error> {
        let body = json!({
            "kind": "jwt", "url": self.url(), "audiences": ["strongroom"], "keys": [self.jwk()],
            "groups": {"claim": "groups"}, "mfa": {"amr": ["mfa"]},
        });
        let mut body = merged(body, changes.clone());
        let options = body.as_object_mut().unwrap().remove("options").map_or_default(parse);
        let params = parse(body);
        Ok(self
            .node
            .root()
            .send(&requests::PutIssuer { name: name(self.name), asked: params, options })?
            .value
            .0)
    }

    /// Returns the caller `user:<issuer>/<subject>`, whose JWT is valid for ten minutes and has these
    /// additional claims.
    pub(crate) fn user(&self, subject: &str, claims: Value) -> Caller<'n> {
        self.node
            .root()
            .with_bearer(&self.jwt(subject, claims), &format!("user:{}/{subject}", self.name))
    }

    pub(crate) fn jwt(&self, subject: &str, claims: Value) -> String {
        let now = self.node.now().0 / 1_000;
        let usual = json!({"iss": self.url(), "aud": "strongroom", "sub": subject, "iat": now, "exp": now + 600});
        let claims = merged(usual, claims);
        let header = json!({"alg": "EdDSA", "typ": "JWT", "kid": "1"});
        let input = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let message = SigningInput::Message(input.as_bytes());
        let signature = self.key.sign(Scheme::Ed25519, message, &[], Encoding::Raw).unwrap();
        format!("{input}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}

fn merged(mut object: Value, changes: Value) -> Value {
    if let Value::Object(changes) = changes {
        object.as_object_mut().unwrap().extend(changes);
    }
    object
}
