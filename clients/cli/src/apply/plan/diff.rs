//! Finds the fields in which an object differs from its declaration.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;

use super::Change;
use crate::apply::fields::{self, Fields};
use crate::apply::kind::{Kind, includes};

const RSA_MODULUS_BYTES_MIN: usize = 256;
const JWK_CURVES: [&str; 4] = ["P-256", "P-384", "P-521", "Ed25519"];

pub(in crate::apply) fn differences(kind: Kind, wanted: &Fields, stored: &Fields) -> Vec<Change> {
    let mut expanded = wanted.clone();
    // Removing a table removes each of its fields.
    let is_removed =
        |path: &&String| wanted.get(fields::top_level(path)).is_some_and(Value::is_null);
    expanded.extend(stored.keys().filter(is_removed).map(|path| (path.clone(), Value::Null)));
    expanded.retain(|path, new| {
        !includes(kind.schema().write_only, path) && !is_equivalent(kind, path, new, wanted, stored)
    });
    let change = |(path, new): (String, Value)| Change {
        old: fields::get(stored, &path).clone(),
        path,
        new,
    };
    expanded.into_iter().map(change).collect()
}

fn is_equivalent(kind: Kind, path: &str, new: &Value, wanted: &Fields, stored: &Fields) -> bool {
    let old = fields::get(stored, path);
    let new_text = new.as_str().unwrap_or_default();
    let is_respelled = match (kind, path, old) {
        (Kind::Issuer, "keys", Value::Array(_)) => {
            let algorithms =
                wanted.get("algorithms").unwrap_or_else(|| fields::get(stored, "algorithms"));
            signing_keys(new, algorithms) == signing_keys(old, fields::get(stored, "algorithms"))
        }
        (Kind::Issuer | Kind::Sink, "roots_pem" | "ca_pem" | "options.ca", Value::String(pem)) => {
            files::pem::certificates(pem.as_bytes()).is_ok_and(|pem| pem == new_text)
        }
        (Kind::Policy, "text", Value::String(text)) => {
            text.replace("\r\n", "\n").trim() == new_text.trim()
        }
        // A caller who may not change the sink gets no digest, and can compare only the host.
        (Kind::Sink, "options.url", Value::String(url)) => {
            let digest = hex::encode(crypto::sha256(new_text.as_bytes()));
            *url == wire::redact_url(new_text)
                && stored.get("url_sha256").is_none_or(|stored| *stored == digest)
        }
        (Kind::Sink, "transport.header", Value::Null) => {
            new_text == "authorization" && fields::text(stored, "kind") == "otlp"
        }
        (Kind::Sink, "filter.principal", Value::String(list)) => {
            list.split(',').map(str::trim).eq(new_text.split(',').map(str::trim))
        }
        _ => false,
    };
    is_respelled || fields::is_same(path, old, new)
}

/// The id and the public value of each JWK that the cluster would keep. It skips the keys that cannot verify a JWT, and
/// returns the others with different members.
fn signing_keys<'a>(jwks: &'a Value, algorithms: &Value) -> BTreeSet<(Option<&'a str>, Vec<u8>)> {
    let key = |jwk: &'a Value| {
        let member = |name: &str| jwk[name].as_str();
        let public =
            URL_SAFE_NO_PAD.decode(member("n").or(member("x"))?.trim_end_matches('=')).ok()?;
        let public: Vec<_> = public.into_iter().skip_while(|byte| *byte == 0).collect();
        let is_supported = match member("kty")? {
            "RSA" => public.len() >= RSA_MODULUS_BYTES_MIN,
            _ => JWK_CURVES.contains(&member("crv")?),
        };
        let verifies = member("use").is_none_or(|usage| usage == "sig")
            && jwk
                .get("key_ops")
                .is_none_or(|operations| fields::strings(operations).any(|name| name == "verify"))
            && member("alg")
                .is_none_or(|name| fields::strings(algorithms).any(|allowed| allowed == name));
        (is_supported && verifies).then_some((member("kid"), public))
    };
    jwks.as_array().into_iter().flatten().filter_map(key).collect()
}
