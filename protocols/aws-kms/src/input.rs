//! Parses request bodies, and checks the members that many operations share.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model_types::limits::AAD_MAX;
use pipeline::Page;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::error::{AwsError, Code};

pub(crate) type EncryptionContext = Option<BTreeMap<String, String>>;

/// The input of the operations that take nothing but a key.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct KeyInput {
    pub(crate) key_id: String,
}

/// The members that select a page of a list.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct PageInput {
    limit: Option<i64>,
    marker: Option<String>,
}

/// Parses a body. An error never repeats a value, which could be a secret.
pub(crate) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, AwsError> {
    let body = if body.is_empty() { b"{}" } else { body.trim_ascii_start() };
    if !body.starts_with(b"{") {
        return Err(Code::Serialization.invalid("The body must be a JSON object."));
    }
    serde_json::from_slice(body).map_err(|error| {
        match error.to_string().strip_prefix("missing field `").and_then(|rest| rest.split_once('`')) {
            Some((member, _)) => missing(member),
            None => Code::Serialization.invalid(format!("The body is not valid JSON, or the member that ends at column {} has the wrong type.", error.column())),
        }
    })
}

pub(crate) fn violation(member: &str, rule: std::fmt::Arguments<'_>) -> AwsError {
    Code::Validation.invalid(format!("1 validation error detected: Value at '{member}' failed to satisfy constraint: Member must {rule}"))
}

pub(crate) fn missing(member: &str) -> AwsError {
    violation(member, format_args!("not be null"))
}

pub(crate) fn check_length(
    member: &str,
    length: usize,
    allowed: RangeInclusive<usize>,
) -> Result<(), AwsError> {
    if allowed.contains(&length) {
        return Ok(());
    }
    Err(violation(
        member,
        format_args!("have a length from {} to {}", allowed.start(), allowed.end()),
    ))
}

pub(crate) fn number(
    member: &str,
    value: i64,
    allowed: RangeInclusive<u16>,
) -> Result<u16, AwsError> {
    let number = u16::try_from(value).ok().filter(|number| allowed.contains(number));
    number.ok_or_else(|| {
        violation(
            member,
            format_args!("have a value from {} to {}", allowed.start(), allowed.end()),
        )
    })
}

/// Looks up the value of an enumeration.
pub(crate) fn one_of<T: Copy>(
    member: &str,
    name: &str,
    table: &[(&str, T)],
) -> Result<T, AwsError> {
    table.iter().find(|(known, _)| *known == name).map(|(_, value)| *value).ok_or_else(|| {
        let names: Vec<_> = table.iter().map(|(name, _)| *name).collect();
        violation(member, format_args!("satisfy enum value set: [{}]", names.join(", ")))
    })
}

/// Encodes an encryption context as the AAD: canonical JSON (RFC 8785), or nothing if it is empty.
pub(crate) fn aad(context: EncryptionContext) -> Result<Vec<u8>, AwsError> {
    let mut members: Vec<_> = context.into_iter().flatten().collect();
    if members.is_empty() {
        return Ok(Vec::new());
    }
    members.sort_by(|(one, _), (other, _)| one.encode_utf16().cmp(other.encode_utf16()));
    let members: Vec<_> =
        members.iter().map(|(name, value)| [quote(name), quote(value)].join(":")).collect();
    let text = format!("{{{}}}", members.join(","));
    check_length("EncryptionContext", text.len(), 0..=AAD_MAX).map(|()| text.into())
}

/// Writes a JSON string as RFC 8785 does.
fn quote(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

impl PageInput {
    /// `list` names the operation. Page markers contain that name, so that another list rejects them.
    pub(crate) fn page(&self, list: &str, default: u16, max: u16) -> Result<Page, AwsError> {
        // The service model allows 1,000 for every list.
        let size =
            self.limit.map_or(Ok(default), |limit| number("Limit", limit, 1..=1_000))?.min(max);
        let decode = |marker| {
            Some(
                String::from_utf8(URL_SAFE_NO_PAD.decode(marker).ok()?)
                    .ok()?
                    .strip_prefix(list)?
                    .to_owned(),
            )
        };
        let after = self
            .marker
            .as_ref()
            .map(|marker| decode(marker).ok_or_else(invalid_marker))
            .transpose()?;
        Ok(Page { size: size.into(), after })
    }
}

pub(crate) fn marker(list: &str, after: &str) -> String {
    URL_SAFE_NO_PAD.encode([list, after].concat())
}

fn invalid_marker() -> AwsError {
    Code::InvalidMarker.invalid("The marker must come from an earlier page of the same list.")
}

#[test]
fn an_encryption_context_becomes_canonical_json() {
    let encode =
        |json: &str| String::from_utf8(aad(serde_json::from_str(json).unwrap()).unwrap()).unwrap();
    assert_eq!([encode("null"), encode("{}")], ["", ""]);
    assert_eq!(
        encode(r#"{"b": "\u00e9\n\u001f/", "a\"": ""}"#),
        "{\"a\\\"\":\"\",\"b\":\"\u{e9}\\n\\u001f/\"}"
    );
    // UTF-16 puts a surrogate pair before U+FB33, and UTF-8 after it.
    assert_eq!(
        encode(r#"{"\ufb33": "", "\ud83d\ude00": ""}"#),
        "{\"\u{1f600}\":\"\",\"\u{fb33}\":\"\"}"
    );
}
