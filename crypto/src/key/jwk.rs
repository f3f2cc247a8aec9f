//! A public key as a JSON Web Key.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model_types::{Algorithm, Family};

use super::identifier::names;
use super::{PublicKey, rsa};
use crate::encoding::der;

impl PublicKey {
    /// Parses an RSA, ECDSA or Ed25519 key from the JWK whose members `member` returns.
    pub fn from_jwk<'a>(member: &dyn Fn(&str) -> Option<&'a str>) -> Option<Self> {
        let bytes = |name| URL_SAFE_NO_PAD.decode(member(name)?).ok();
        let (family, raw) = match member("kty")? {
            "RSA" => {
                let parts = [der::unsigned(&bytes("n")?), der::unsigned(&bytes("e")?)];
                (Family::Rsa, der::sequence(&[&parts.concat()]))
            }
            "EC" => (Family::Ecdsa, [vec![4], bytes("x")?, bytes("y")?].concat()),
            "OKP" => (Family::EdDsa, bytes("x")?),
            _ => return None,
        };
        let is_named = |algorithm: &&Algorithm| {
            algorithm.family() == family
                && (family == Family::Rsa
                    || names(**algorithm).map(|names| names.jose) == member("crv"))
        };
        Algorithm::ALL.iter().filter(is_named).find_map(|algorithm| Self::import(*algorithm, &raw))
    }

    /// Returns the key's JWK fields (RFC 7517, RFC 8037 and the AKP key type), without `kid` and
    /// `use`.
    pub fn jwk(&self) -> BTreeMap<String, String> {
        let name = names(self.algorithm).map_or_default(|names| names.jose.to_owned());
        let text = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        let (kty, members) = match self.algorithm.family() {
            Family::Aead | Family::KeyWrap | Family::Hmac | Family::RawAes | Family::Opaque => {
                return BTreeMap::new();
            }
            Family::Rsa => {
                let (n, e) = rsa::components(self.raw()).unwrap_or_default();
                ("RSA", vec![("n", text(n)), ("e", text(e))])
            }
            Family::Ecdsa | Family::Ecdh if self.algorithm != Algorithm::X25519 => {
                let point = self.raw().get(1..).unwrap_or_default();
                let (x, y) = point.split_at(point.len() / 2);
                ("EC", vec![("crv", name), ("x", text(x)), ("y", text(y))])
            }
            Family::Ecdsa | Family::Ecdh | Family::EdDsa => {
                ("OKP", vec![("crv", name), ("x", text(self.raw()))])
            }
            Family::MlDsa | Family::Kem => ("AKP", vec![("alg", name), ("pub", text(self.raw()))]),
        };
        let members = members.into_iter().chain([("kty", kty.to_owned())]);
        members.map(|(name, value)| (name.to_owned(), value)).collect()
    }
}
