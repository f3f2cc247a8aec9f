//! What approvers see of a request: all of it, except its secret fields.

use std::collections::BTreeMap;

use model::{Records, view};
use model_types::{ApprovalId, Effect, Time};
use pipeline::{Error, OriginalRequest};
use serde::{Deserialize, Serialize};
use serde_json::Value;

const BYTES_MAX: usize = 64 << 10;
/// The fields of request bodies that hold key material or a credential, as JSON pointers.
const SECRET_FIELDS: [&str; 7] = [
    "/key_material",
    "/sealed",
    "/backup",
    "/options/url",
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
            let body = text
                .map(serde_json::from_str::<Value>)
                .transpose()
                .map_err(|_| Error::Invalid("the body must be JSON".into()))?;
            RequestDescription {
                method: Some(method.clone()),
                path: Some(path.clone()),
                body,
                ..RequestDescription::default()
            }
        }
    };
    description.redact();
    description.reason = reason.filter(|text| !text.trim().is_empty()).map(str::to_owned);
    if !effects.is_empty() {
        let names: Vec<_> = effects.iter().map(|effect| effect.as_str()).collect();
        description.details.insert("effects".into(), names.join(", "));
    }
    if let Some(at) = key_expires_at {
        description.details.insert("key_expires_at".into(), values::Time(at.0).to_string());
    }
    let text = description.to_json()?;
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

impl RequestDescription {
    /// Parses a stored description, and returns whether an earlier release had left a secret in it.
    pub(crate) fn read(records: &dyn Records, id: ApprovalId) -> Result<(Self, bool), Error> {
        let mut stored: Self = serde_json::from_slice(&view::approval_description(records, id)?)
            .map_err(|error| Error::Internal(format!("a stored request is unreadable: {error}")))?;
        let had_secret = stored.redact();
        Ok((stored, had_secret))
    }

    pub(crate) fn to_json(&self) -> Result<String, Error> {
        serde_json::to_string(self).map_err(|error| Error::Internal(error.to_string()))
    }

    /// Removes the secrets from the body, and returns whether it had any.
    fn redact(&mut self) -> bool {
        let Some(body) = &mut self.body else { return false };
        let of_each = |list: &str, field: &str| -> Vec<_> {
            let count = body[list].as_array().map_or(0, Vec::len);
            (0..count).map(|index| format!("/{list}/{index}/{field}")).collect()
        };
        let fixed = SECRET_FIELDS.map(str::to_owned).into_iter();
        let pointers =
            fixed.chain(of_each("versions", "sealed")).chain(of_each("witnesses", "url"));
        let before = self.secret_fields.len();
        for pointer in pointers {
            let Some(field) = body.pointer_mut(&pointer) else { continue };
            let shown = match field.as_str() {
                Some(url) if pointer.ends_with("/url") => values::audit::redact_url(url),
                _ => "(secret)".to_owned(),
            };
            // A URL without a path is public, and is executed as it is.
            let is_public = field.is_null() || (pointer.ends_with("/url") && *field == shown);
            if !is_public && !self.secret_fields.contains(&pointer) {
                *field = shown.into();
                self.secret_fields.push(pointer);
            }
        }
        self.secret_fields.len() > before
    }
}

#[test]
fn secrets_are_left_out_and_everything_else_is_kept() {
    let body = "\u{feff}{\"kind\": \"webhook\", \"options\": {\"url\": \"https://a/hunter3\", \"secret\": \"hunter2\", \"authorization\": null}}\r\n";
    let original = OriginalRequest {
        method: "POST".into(),
        path: "/v1/audit/sinks".into(),
        body: body.to_owned().into(),
        approval: None,
    };
    let text = describe(Some(&original), Vec::new(), &[], None, None).unwrap();
    let described: RequestDescription = serde_json::from_str(&text).unwrap();
    assert_eq!(described.secret_fields, ["/options/url", "/options/secret"]);
    let expected = serde_json::json!({"kind": "webhook", "options": {"url": "https://a/...", "secret": "(secret)", "authorization": null}});
    assert_eq!(described.body, Some(expected));
}

#[test]
fn a_request_of_an_earlier_release_is_redacted_once() {
    let body = serde_json::json!({
        "versions": [{"sealed": "AAAA"}],
        "witnesses": [{"url": "https://a"}, {"url": "https://b/?token"}, {"url": "https://c/..."}],
    });
    let mut stored = RequestDescription { body: Some(body), ..RequestDescription::default() };
    assert!(stored.redact());
    assert_eq!(stored.secret_fields, ["/versions/0/sealed", "/witnesses/1/url"]);
    let text = stored.to_json().unwrap();
    assert!(!text.contains("AAAA") && !text.contains("token") && text.contains("https://b/..."));
    assert!(!stored.redact());
}
