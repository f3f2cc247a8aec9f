//! Parses JSON request bodies. Errors name the invalid field but never repeat its value, which
//! could be a misplaced secret.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use crate::{Input, Items};

/// Explains to the client why a request body is invalid.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub String);

/// Some editors and shells write this UTF-8 prefix at the start of a file. The parser ignores it.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Parses a request body, which must be a JSON object in UTF-8.
pub fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Malformed> {
    parse_at(object(body)?, None)
}

/// Returns the body without a byte order mark, if it can be a JSON object.
fn object(body: &[u8]) -> Result<&[u8], Malformed> {
    let body = body.strip_prefix(BYTE_ORDER_MARK).unwrap_or(body);
    if matches!(body, [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [_, 0, ..] | [0, _, ..]) {
        return Err(Malformed("the body is UTF-16: send it as UTF-8".into()));
    }
    // serde would also accept an array as a struct, but the API only allows objects.
    if body.trim_ascii_start().first() != Some(&b'{') {
        return Err(Malformed("the body must be a JSON object".into()));
    }
    Ok(body)
}

/// Parses `json`, which is the whole body or the part of it at the path `at`.
fn parse_at<T: DeserializeOwned>(json: &[u8], at: Option<&str>) -> Result<T, Malformed> {
    let mut deserializer = serde_json::Deserializer::from_slice(json);
    match serde_path_to_error::deserialize(&mut deserializer) {
        Ok(value) if deserializer.end().is_ok() => Ok(value),
        Ok(_) => Err(Malformed("unexpected data follows the JSON object".into())),
        Err(error) => Err(describe(&error, at)),
    }
}

fn describe(error: &serde_path_to_error::Error<serde_json::Error>, at: Option<&str>) -> Malformed {
    let path = match (at, error.path().to_string()) {
        (None, path) => path,
        (Some(at), path) if path == "." => at.to_owned(),
        (Some(at), path) => format!("{at}.{path}"),
    };
    Malformed(redact_error(&path, &error.inner().to_string()))
}

/// Parses a single item or a batch. An invalid item in a batch does not fail the other items.
pub fn parse_items<T: DeserializeOwned>(
    body: &[u8],
) -> Result<Input<Result<T, Malformed>>, Malformed> {
    let body = object(body)?;
    // Try the fast parser first. Only if it fails, parse each item with the slower one, which can
    // name the invalid field.
    if let Ok(input) = serde_json::from_slice(body) {
        return Ok(all_valid(input));
    }
    let Ok(Batch { batch: Items(batch) }) = serde_json::from_slice(body) else {
        return parse_at(body, None).map(all_valid);
    };
    let items = batch.iter().enumerate().map(|(index, item)| {
        let at = format!("batch[{index}]");
        if !item.get().starts_with('{') {
            return Err(Malformed(format!("`{at}` must be a JSON object")));
        }
        parse_at(item.get().as_bytes(), Some(&at))
    });
    Ok(Input::Batch { batch: items.collect() })
}

fn all_valid<T>(input: Input<T>) -> Input<Result<T, Malformed>> {
    match input {
        Input::One(item) => Input::One(Ok(item)),
        Input::Batch { batch } => Input::Batch { batch: batch.into_iter().map(Ok).collect() },
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Batch<'a> {
    #[serde(borrow)]
    batch: Items<&'a RawValue>,
}

/// Removes the offending value from serde's error message, and adds the path of the field.
fn redact_error(path: &str, message: &str) -> String {
    let message = ["invalid type: ", "invalid value: ", "invalid length ", "unknown variant "]
        .iter()
        .find(|start| message.starts_with(**start))
        .and_then(|_| message.rfind(", expected ").or_else(|| message.rfind(", there are ")))
        .map_or(message, |at| &message[at + 2..]);
    let message: String = replace_type_names(message).chars().take(512).collect();
    if path == "." { message } else { format!("`{path}`: {message}") }
}

/// Replaces Rust type names in an error message with plain descriptions.
fn replace_type_names(message: &str) -> String {
    let Some((before, expected)) = message.split_once("expected ") else {
        return message.to_owned();
    };
    let (kind, position) = expected.split_at(expected.find(" at line").unwrap_or(expected.len()));
    let kind = match kind {
        "u8" | "u16" | "u32" | "u64" | "usize" => "a whole number",
        kind if kind.starts_with("struct ") => "an object",
        kind => kind,
    };
    format!("{before}expected {kind}{position}")
}
