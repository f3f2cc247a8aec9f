//! `[[issuer]]`

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model_types::limits::ISSUERS_MAX;

use super::prelude::*;

const RSA_MODULUS_BYTES_MIN: usize = 256;
const JWK_CURVES: [&str; 4] = ["P-256", "P-384", "P-521", "Ed25519"];

pub(super) const RESOURCE: Resource = Resource {
    section: "issuer",
    route: "issuers",
    list_member: "issuers",
    owner: Owner::Cluster,
    is_replaced: true,
    rights: &[Right::PutIssuer; 2],
    limit: |_| Some(ISSUERS_MAX),
    fields: &[
        Field("kind", Word("jwt"), &[Required, Immutable]),
        Field("url", Text, &[Access]),
        Field("jwks_url", Text, &[Access, Removable]),
        Field("audiences", List, &[Access, NotEmpty]),
        Field("keys", List, &[Access, Removable, FromFile(keys_of_set), Compared(has_same_keys)]),
        Field("refresh", Duration, &[Access, DefaultsTo("15m")]),
        Field("stale_for", Duration, &[Access, DefaultsTo("24h")]),
        Field("max_age", Duration, &[Access, DefaultsTo("1h")]),
        Field("algorithms", List, &[NotEmpty]),
        Field("subject", Table, &[]),
        Field("subject.claim", Text, &[Access, DefaultsTo("sub")]),
        Field("subject.from", Text, &[Access, DefaultsTo("uri")]),
        Field("groups", Table, &[Access, Removable]),
        Field("mfa", Table, &[Access, Removable]),
        Field("roots_pem", Text, &[Access, FromFile(|text| Ok(text.into())), PEM]),
        Field("trust_domain", Text, &[Removable, Normalized(trust_domain)]),
        Field("ca_pem", Text, &[Access, Removable, FromFile(|text| Ok(text.into())), PEM]),
        Field("review", Flag, &[]),
        Field("login", Table, &[Removable]),
        Field("login.client_id", Text, &[Required]),
        Field("login.scopes", List, &[NotEmpty]),
        Field("options", Table, &[]),
        Field("options.require_verified_email", Flag, &[Access, DefaultsTo("true")]),
        Field("options.client_secret", Text, &[Removable, FromFile(|text| Ok(text.trim().into()))]),
    ],
    parse,
    read: |response, fields| {
        // An issuer with `keys_state` fetches its keys, so they are not configuration.
        fields.retain(|path, _| path != "keys" || response.get("keys_state").is_none());
    },
    check,
    gives_access: |_| true,
    reason_to_keep,
    export: |issuer| {
        let omission = "`options.client_secret`, which belongs in `options.client_secret_file`";
        issuer
            .omissions
            .extend(issuer.fields.remove("options.client_secret").map(|_| omission.into()));
        issuer.keep_empty("options.require_verified_email");
        Ok(())
    },
    ..Resource::DEFAULT
};

fn parse(fields: &Fields, namespace: Option<&str>) -> Result<Fields, FieldError> {
    let mut keys = fields::get(fields, "keys").as_array().into_iter().flatten();
    if keys.any(|key| key.get("d").or(key.get("k")).is_some()) {
        return Err(FieldError::new("keys", "must not have a private or secret key"));
    }
    parse_as::<wire::PutIssuer>(fields, namespace)
}

#[expect(clippy::unnecessary_wraps, reason = "other fields' functions can fail")]
fn trust_domain(text: &str) -> Result<String, String> {
    Ok(text.trim_start_matches("spiffe://").into())
}

fn keys_of_set(text: &str) -> Result<Value, String> {
    let set = serde_json::from_str(text).ok();
    let keys = set.and_then(|mut set: Value| set.get_mut("keys").map(Value::take));
    keys.ok_or_else(|| r#"must be in a JWK set: {"keys": [...]}"#.to_owned())
}

fn check(issuer: &mut Difference<'_, '_>) -> Result<(), FieldError> {
    if !issuer.changes.is_empty() && issuer.input.state.suspended_issuers.contains(&issuer.id.name)
    {
        return Err(FieldError::entry(
            "a restore has suspended it, and a change would end that: run `credential resume` first",
        ));
    }
    Ok(())
}

fn reason_to_keep(Undeclared { input, id, .. }: Undeclared<'_>) -> Option<&'static str> {
    let declared = input.configuration.declarations.values();
    let mut values = declared.flat_map(|declaration| declaration.fields.values());
    if values.any(|value| subject::names_issuer(value, &id.name)) {
        return Some(REFERRED_TO);
    }
    (subject::issuer_of(&input.caller.principal) == Some(&id.name)).then_some(OWN_ACCESS)
}

fn has_same_keys(wanted: &Fields, stored: &Fields) -> bool {
    let old_algorithms = fields::get(stored, "algorithms");
    let new_keys = signing_keys(
        fields::get(wanted, "keys"),
        wanted.get("algorithms").unwrap_or(old_algorithms),
    );
    stored.get("keys").is_some_and(|keys| new_keys == signing_keys(keys, old_algorithms))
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
