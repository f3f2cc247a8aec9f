//! Private and symmetric JSON Web Keys (RFC 7517, RFC 7518, RFC 8037).

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model_types::{Algorithm, Family};
use serde::Deserialize;
use serde_json::value::RawValue;
use zeroize::Zeroizing;

use super::decoded::{DecodedKey, KeyFileError, KeyUsage};
use crate::encoding::der;
use crate::key::identifier::names;
use crate::key::lookup;

const SYMMETRIC: [(&str, Algorithm); 8] = [
    ("HS256", Algorithm::HmacSha256),
    ("HS384", Algorithm::HmacSha384),
    ("HS512", Algorithm::HmacSha512),
    ("A128GCM", Algorithm::Aes128Gcm),
    ("A192GCM", Algorithm::Aes192Gcm),
    ("A256GCM", Algorithm::Aes256Gcm),
    ("A128KW", Algorithm::Aes128Kwp),
    ("A256KW", Algorithm::Aes256Kwp),
];

/// Decodes a JWK, or a JWK set with one key. Returns `None` if the text is neither.
pub fn from_jwk(text: &str) -> Option<Result<DecodedKey, KeyFileError>> {
    let object: Jwk<'_> = match serde_json::from_str(text) {
        Ok(object) => object,
        Err(error) => {
            return text.contains("\"kty\"").then(|| Err(KeyFileError::JwkSyntax(error.line())));
        }
    };
    if ["kty", "crv", "qi"].iter().any(|name| object.0.contains_key(*name)) {
        return Some(object.decode());
    }
    let set: Vec<Jwk<'_>> = serde_json::from_str(object.0.get("keys")?.get()).ok()?;
    Some(if let [only] = &set[..] { only.decode() } else { Err(KeyFileError::KeyCount(set.len())) })
}

/// A JWK that borrows its values from the input, so that parsing leaves no copy of a secret.
#[derive(Deserialize)]
struct Jwk<'a>(#[serde(borrow)] BTreeMap<String, &'a RawValue>);

impl Jwk<'_> {
    fn decode(&self) -> Result<DecodedKey, KeyFileError> {
        let alg = self.text("alg").unwrap_or_default();
        let key = match self.text("kty").ok_or(KeyFileError::JwkMember("kty"))? {
            "oct" => DecodedKey {
                algorithm: lookup(&SYMMETRIC, &alg),
                ..DecodedKey::raw(&self.bytes("k")?)
            },
            _ if !self.0.contains_key("d") && !self.0.contains_key("priv") => {
                return Err(KeyFileError::Public("a public JWK"));
            }
            "RSA" => self.rsa()?,
            "AKP" => self.pair("alg", "priv", "pub")?,
            _ => self.pair("crv", "d", "x")?,
        };
        let encrypts = self.text("use") == Some("enc")
            || alg.starts_with("RSA-OAEP")
            || alg.starts_with("ECDH");
        Ok(if encrypts { DecodedKey { usage: KeyUsage::Encryption, ..key } } else { key })
    }

    fn rsa(&self) -> Result<DecodedKey, KeyFileError> {
        let mut numbers = vec![Zeroizing::new(der::unsigned(&[0]))];
        for name in ["n", "e", "d", "p", "q", "dp", "dq", "qi"] {
            numbers.push(der::unsigned(&self.bytes(name)?).into());
        }
        let numbers: Vec<_> = numbers.iter().map(|number| &number[..]).collect();
        DecodedKey::from_pkcs1(&Zeroizing::new(der::sequence(&numbers)))
    }

    /// Decodes a key pair. The arguments are the names of the JWK fields that hold the algorithm,
    /// the private key and the public key.
    fn pair(
        &self,
        name: &str,
        private: &'static str,
        public: &'static str,
    ) -> Result<DecodedKey, KeyFileError> {
        let is_named =
            |it: &Algorithm| names(*it).is_some_and(|it| Some(it.jose) == self.text(name));
        let algorithm = Algorithm::ALL.iter().copied().find(is_named);
        let algorithm =
            algorithm.ok_or(KeyFileError::Unsupported("a JWK of an unknown type or curve"))?;
        let private = self.bytes(private)?;
        let public = self.bytes(public)?;
        let key = if algorithm.family() == Family::Ecdsa {
            let mut point = vec![4];
            for coordinate in [public, self.bytes("y")?] {
                // Pad the JWK value to its full length, because some libraries drop the leading
                // zeros that RFC 7518 requires.
                let zeros =
                    usize::from(algorithm.material().bytes).saturating_sub(coordinate.len());
                point.resize(point.len() + zeros, 0);
                point.extend_from_slice(&coordinate);
            }
            DecodedKey::from_scalar(algorithm, &private, Some(&point))
        } else {
            DecodedKey::from_seed(algorithm, &private, Some(&public))
        };
        key.ok_or(KeyFileError::Damaged("JWK"))
    }

    fn text(&self, name: &str) -> Option<&str> {
        serde_json::from_str(self.0.get(name)?.get()).ok()
    }

    fn bytes(&self, name: &'static str) -> Result<Zeroizing<Vec<u8>>, KeyFileError> {
        let text = self.text(name).ok_or(KeyFileError::JwkMember(name))?.trim_end_matches('=');
        let mut bytes = Zeroizing::new(Vec::new());
        URL_SAFE_NO_PAD.decode_vec(text, &mut bytes).map_err(|_| KeyFileError::JwkMember(name))?;
        Ok(bytes)
    }
}
