//! What approvers see of a request: all of it, except its secret fields.

use std::collections::BTreeMap;

use model_types::{Effect, Time};
use pipeline::{Error, OriginalRequest};
use serde::{Deserialize, Serialize};
use serde_json::Value;

const BYTES_MAX: usize = 64 << 10;
/// The fields of request bodies that hold key material or a credential, as JSON pointers.
const SECRET_FIELDS: [&str; 6] = [
    "/key_material",
    "/sealed",
    "/backup",
    "/options/secret",
    "/options/authorization",
    "/options/client_secret",
];

/// A stored request. One that came through REST has `method` and `path`, and any other has
/// `details`. The detail `effects` lists the request's side effects, in both cases.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub struct RequestDescription {
    pub method: Option<String>,
    pub path: Option<String>,
    pub body: Option<Value>,
    /// The fields that were removed from `body`, as JSON pointers.
    pub secret_fields: Vec<String>,
    pub details: BTreeMap<String, String>,
    /// The requester's own explanation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// Returns the JSON of a [`RequestDescription`].
pub(crate) fn describe(
    original: Option<&OriginalRequest>,
    details: Vec<(String, String)>,
    effects: &[Effect],
    key_expires_at: Option<Time>,
    reason: Option<&str>,
) -> Result<String, Error> {
    let mut description = match original {
        None => {
            // A KMIP attribute can have several values.
            let mut joined = BTreeMap::<String, String>::new();
            for (name, value) in details {
                joined.entry(name).and_modify(|all| all.extend([", ", &value])).or_insert(value);
            }
            RequestDescription { details: joined, ..RequestDescription::default() }
        }
        Some(OriginalRequest { method, path, body, .. }) => {
            let text =
                Some(body.trim_start_matches('\u{feff}').trim()).filter(|text| !text.is_empty());
            let mut body = text
                .map(serde_json::from_str::<Value>)
                .transpose()
                .map_err(|_| Error::Invalid("the body must be JSON".into()))?;
            let mut secret_fields = possible_secret_fields(body.as_ref());
            secret_fields.retain(|pointer| {
                let field = body
                    .as_mut()
                    .and_then(|body| body.pointer_mut(pointer))
                    .filter(|field| !field.is_null());
                field.map(|field| *field = "(secret)".into()).is_some()
            });
            RequestDescription {
                method: Some(method.clone()),
                path: Some(path.clone()),
                body,
                secret_fields,
                ..RequestDescription::default()
            }
        }
    };
    description.reason = reason.filter(|text| !text.trim().is_empty()).map(str::to_owned);
    if !effects.is_empty() {
        let names: Vec<_> = effects.iter().map(|effect| effect.as_str()).collect();
        description.details.insert("effects".into(), names.join(", "));
    }
    if let Some(at) = key_expires_at {
        description.details.insert("key_expires_at".into(), values::Time(at.0).to_string());
    }
    let text =
        serde_json::to_string(&description).map_err(|error| Error::Internal(error.to_string()))?;
    if text.len() > BYTES_MAX {
        return Err(Error::Invalid(
            format!(
                "a request that needs approval must have at most {BYTES_MAX} bytes, not {}",
                text.len()
            )
            .into(),
        ));
    }
    Ok(text)
}

/// Returns [`SECRET_FIELDS`], and a pointer to the material of each version in a migration.
fn possible_secret_fields(body: Option<&Value>) -> Vec<String> {
    let versions = body.and_then(|body| body["versions"].as_array()).map_or(0, Vec::len);
    let of_versions = (0..versions).map(|index| format!("/versions/{index}/sealed"));
    SECRET_FIELDS.into_iter().map(str::to_owned).chain(of_versions).collect()
}

#[test]
fn secrets_are_left_out_and_everything_else_is_kept() {
    let body = "\u{feff}{\"kind\": \"webhook\", \"options\": {\"url\": \"u\", \"secret\": \"hunter2\", \"authorization\": null}}\r\n";
    let original = OriginalRequest {
        method: "POST".into(),
        path: "/v1/audit/sinks".into(),
        body: body.to_owned().into(),
        approval: None,
    };
    let text = describe(Some(&original), Vec::new(), &[], None, None).unwrap();
    let described: RequestDescription = serde_json::from_str(&text).unwrap();
    assert_eq!(described.secret_fields, ["/options/secret"]);
    let expected = serde_json::json!({"kind": "webhook", "options": {"url": "u", "secret": "(secret)", "authorization": null}});
    assert_eq!(described.body, Some(expected));
}
