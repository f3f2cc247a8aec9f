//! Reads the fields of a request body. Values are weakly typed, because Vault's command line sends
//! each one as a string.

use std::borrow::Cow;
use std::collections::BTreeMap;

use base64::engine::general_purpose::{GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine, alphabet};
use crypto::SecretBytes;
use model_types::limits::BATCH_MAX;
use model_types::{Span, Version};
use serde::Deserialize;
use serde_json::value::RawValue;
use zeroize::Zeroizing;

use crate::error::VaultError;

/// Padded standard base64. Like Go's, it accepts any value in the unused bits.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true),
);
/// The units of Go's durations and Vault's `d`, in milliseconds.
const UNITS: [(&str, f64); 8] = [
    ("ns", 1e-6),
    ("us", 1e-3),
    ("µs", 1e-3),
    ("ms", 1.0),
    ("s", 1e3),
    ("m", 6e4),
    ("h", 3.6e6),
    ("d", 8.64e7),
];
/// Go's longest duration, in milliseconds.
const DURATION_MAX: f64 = 9.223e12;

/// A JSON object that borrows its values from the body, so that parsing makes no copy of a secret.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct Fields<'a>(#[serde(borrow)] BTreeMap<Text<'a>, &'a RawValue>);

/// A JSON string, which is copied only if it has an escape sequence.
#[derive(Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

impl std::borrow::Borrow<str> for Text<'_> {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl<'a> Fields<'a> {
    /// Parses a body. An empty body and `null` have no fields.
    pub(crate) fn parse(body: &'a [u8]) -> Result<Self, VaultError> {
        let body = body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body).trim_ascii();
        if body.is_empty() {
            return Ok(Self::default());
        }
        // The parser's message could quote a secret.
        let fields: Option<Self> = serde_json::from_slice(body).map_err(|error| {
            let line = error.line();
            let column = error.column();
            VaultError::malformed(format!(
                "error parsing JSON: expected an object in UTF-8, see line {line}, column {column}"
            ))
        })?;
        Ok(fields.unwrap_or_default())
    }

    /// The sorted names that are not among the space-separated `known` ones.
    pub(crate) fn unknown(&self, known: &str) -> Vec<&str> {
        let names = self.0.keys().map(|name| &*name.0);
        names.filter(|name| !known.split(' ').any(|field| field == *name)).collect()
    }

    fn raw(&self, name: &str) -> Option<&'a str> {
        self.0.get(name).map(|value| value.get()).filter(|value| *value != "null")
    }

    /// Whether the body names this field, even with the value `null`.
    pub(crate) fn names(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.raw(name).is_some()
    }

    /// Reads a string. As in Vault, a number becomes its text, and a boolean `1` or `0`.
    pub(crate) fn optional_text(&self, name: &str) -> Result<Option<Cow<'a, str>>, VaultError> {
        self.raw(name).map(|raw| scalar(raw).ok_or_else(|| expected(name, "a string"))).transpose()
    }

    /// Reads a string. A missing one is empty.
    pub(crate) fn text(&self, name: &str) -> Result<Cow<'a, str>, VaultError> {
        Ok(self.optional_text(name)?.unwrap_or_default())
    }

    pub(crate) fn optional_flag(&self, name: &str) -> Result<Option<bool>, VaultError> {
        let parse = |text: Cow<'_, str>| match &*text {
            "true" | "True" | "TRUE" | "t" | "T" | "1" => Ok(true),
            "false" | "False" | "FALSE" | "f" | "F" | "0" | "" => Ok(false),
            _ => Err(expected(name, "true or false")),
        };
        self.optional_text(name)?.map(parse).transpose()
    }

    pub(crate) fn flag(&self, name: &str) -> Result<bool, VaultError> {
        Ok(self.optional_flag(name)?.unwrap_or(false))
    }

    pub(crate) fn integer(&self, name: &str) -> Result<Option<i64>, VaultError> {
        let parse = |text: Cow<'_, str>| {
            let digits =
                if text.is_empty() { "0" } else { text.strip_suffix(".0").unwrap_or(&text) };
            // Vault reads a number with a leading zero as octal.
            let is_unambiguous = |number: &i64| *number < 8 || !digits.starts_with('0');
            let number = digits.parse().ok().filter(is_unambiguous);
            number.ok_or_else(|| expected(name, "a whole number without leading zeros"))
        };
        self.optional_text(name)?.map(parse).transpose()
    }

    /// Reads a version number, which may be 0.
    pub(crate) fn version(&self, name: &str) -> Result<Option<Version>, VaultError> {
        let parse = |number: i64| match number {
            ..0 => Err(VaultError::invalid(format!("`{name}` cannot be negative"))),
            _ => Ok(Version(number.try_into().unwrap_or(u32::MAX))),
        };
        self.integer(name)?.map(parse).transpose()
    }

    /// Reads `key_version`. `None` selects the primary version.
    pub(crate) fn key_version(&self) -> Result<Option<Version>, VaultError> {
        Ok(self.version("key_version")?.filter(|version| version.0 > 0))
    }

    /// Reads a number of seconds, or a duration such as `1h30m`.
    pub(crate) fn duration(&self, name: &str) -> Result<Option<Span>, VaultError> {
        let parse = |text: Cow<'_, str>| {
            duration(&text)
                .ok_or_else(|| expected(name, "a duration such as 90s or 1h30m, and not negative"))
        };
        self.optional_text(name)?.map(parse).transpose()
    }

    /// Reads an array of strings, or one string with commas between the items.
    pub(crate) fn list(&self, name: &str) -> Result<Vec<String>, VaultError> {
        let items = match self
            .raw(name)
            .and_then(|raw| serde_json::from_str::<Vec<&RawValue>>(raw).ok())
        {
            Some(items) => {
                items.iter().map(|item| scalar(item.get()).map(Cow::into_owned)).collect()
            }
            None => Some(self.text(name)?.split(',').map(|item| item.trim().to_owned()).collect()),
        };
        let mut items: Vec<String> = items.ok_or_else(|| expected(name, "a list of strings"))?;
        items.retain(|item| !item.is_empty());
        Ok(items)
    }

    /// Reads base64. A missing field is empty.
    pub(crate) fn bytes(&self, name: &str) -> Result<Vec<u8>, VaultError> {
        Ok(std::mem::take(&mut *self.decode(name)?))
    }

    pub(crate) fn secret(&self, name: &str) -> Result<SecretBytes, VaultError> {
        self.decode(name).map(SecretBytes::from_zeroizing)
    }

    fn decode(&self, name: &str) -> Result<Zeroizing<Vec<u8>>, VaultError> {
        let decoded = match self.text(name)? {
            Cow::Borrowed(text) => decode_base64(text),
            Cow::Owned(text) => decode_base64(&Zeroizing::new(text)),
        };
        decoded.ok_or_else(|| VaultError::invalid(format!("unable to decode {name} as base64")))
    }

    /// Reads the items of `batch_input`, if the body has it.
    pub(crate) fn batch(&self) -> Result<Option<Vec<Self>>, VaultError> {
        let Some(raw) = self.raw("batch_input") else { return Ok(None) };
        let not_a_list =
            |_| VaultError::invalid("failed to parse batch input: it must be a list of objects");
        let items: Vec<&RawValue> = serde_json::from_str(raw).map_err(not_a_list)?;
        match items.len() {
            0 => Err(VaultError::invalid("missing batch input to process")),
            1..=BATCH_MAX => items
                .iter()
                .map(|item| serde_json::from_str(item.get()).map_err(not_a_list))
                .collect::<Result<_, _>>()
                .map(Some),
            count => Err(VaultError::invalid(format!(
                "batch input has {count} items, at most {BATCH_MAX} are allowed"
            ))),
        }
    }

    /// Whether the field has a value that asks for something.
    pub(crate) fn is_set(&self, name: &str) -> bool {
        self.raw(name).filter(|raw| *raw != "{}").is_some_and(|raw| {
            scalar(raw).is_none_or(|text| text != "false" && duration(&text) != Some(Span(0)))
        })
    }

    /// Fails if one of these fields is set.
    pub(crate) fn reject(&self, names: &[&str]) -> Result<(), VaultError> {
        names
            .iter()
            .find(|name| self.is_set(name))
            .map_or(Ok(()), |name| Err(VaultError::invalid(format!("`{name}` is not supported"))))
    }
}

/// Converts a form to a JSON object of strings. Returns `None` if the body is JSON, which `curl -d`
/// also labels as a form.
pub(crate) fn form_to_json(body: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let start = body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body).trim_ascii();
    if start.is_empty() || start.starts_with(b"{") || start.starts_with(b"[") || start == b"null" {
        return None;
    }
    let pairs: Vec<(String, Zeroizing<String>)> = serde_urlencoded::from_bytes(body).ok()?;
    // Reserve the size of the longest escapes, because growing would leave copies of a secret behind.
    let mut json = Zeroizing::new(Vec::with_capacity(8 * body.len() + 8));
    let members = pairs.iter().map(|(name, value)| (name, value));
    serde::Serializer::collect_map(&mut serde_json::Serializer::new(&mut *json), members).ok()?;
    Some(json)
}

/// Decodes base64 as Go does, which skips line breaks such as those of the `base64` command.
pub(crate) fn decode_base64(text: &str) -> Option<Zeroizing<Vec<u8>>> {
    // Reserve the full size, because growing would leave copies of a secret behind.
    let mut bytes = Zeroizing::new(Vec::with_capacity(text.len() / 4 * 3 + 3));
    if BASE64.decode_vec(text, &mut bytes).is_ok() {
        return Some(bytes);
    }
    let mut joined = Zeroizing::new(String::with_capacity(text.len()));
    joined.extend(text.split(['\r', '\n']));
    bytes.clear();
    BASE64.decode_vec(&*joined, &mut bytes).ok().map(|()| bytes)
}

fn scalar(raw: &str) -> Option<Cow<'_, str>> {
    match raw.as_bytes().first()? {
        b'"' => serde_json::from_str::<Text<'_>>(raw).ok().map(|text| text.0),
        b'[' | b'{' => None,
        b't' => Some("1".into()),
        b'f' => Some("0".into()),
        _ => Some(raw.into()),
    }
}

fn expected(name: &str, kind: &str) -> VaultError {
    VaultError::invalid(format!("error converting input for field \"{name}\": it must be {kind}"))
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the range is checked")]
fn duration(text: &str) -> Option<Span> {
    let is_numeric = |letter: char| letter.is_ascii_digit() || letter == '.';
    let mut rest = text;
    let mut total = 0.0;
    while !rest.is_empty() {
        let (number, tail) =
            rest.split_at(rest.find(|letter| !is_numeric(letter)).unwrap_or(rest.len()));
        let (unit, tail) = tail.split_at(tail.find(is_numeric).unwrap_or(tail.len()));
        let unit = if number.len() == text.len() { "s" } else { unit };
        total += number.parse::<f64>().ok()? * UNITS.iter().find(|(name, _)| *name == unit)?.1;
        rest = tail;
    }
    (total <= DURATION_MAX).then_some(Span(total.ceil() as u64))
}

/// Parses a request body and reads each field as every type, for the fuzz target.
pub fn is_valid_body(body: &[u8]) -> bool {
    let read_all = |fields: &Fields<'_>| {
        for Text(name) in fields.0.keys() {
            let _ =
                (fields.flag(name), fields.version(name), fields.duration(name), fields.list(name));
            let _ = (
                fields.secret(name),
                fields.reject(&[name]),
                fields.text(name).map(|text| values::VaultText::decode(text.as_bytes())),
            );
        }
    };
    let form = form_to_json(body);
    let Ok(fields) = Fields::parse(form.as_deref().map_or(body, |json| json)) else { return false };
    read_all(&fields);
    fields.batch().inspect(|items| items.iter().flatten().for_each(read_all)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read<T>(value: &str, get: impl Fn(&Fields<'_>) -> Result<T, VaultError>) -> Option<T> {
        get(&Fields::parse(format!(r#"{{"a":{value}}}"#).as_bytes()).unwrap()).ok()
    }

    #[test]
    fn durations_are_seconds_or_have_units() {
        for (value, seconds) in [
            ("86400", Some(86_400)),
            (r#""86400""#, Some(86_400)),
            (r#""1h30m""#, Some(5_400)),
            (r#""10m0s""#, Some(600)),
            (r#""7d""#, Some(604_800)),
            (r#""1.5h""#, Some(5_400)),
            (r#""""#, Some(0)),
            ("-1", None),
            (r#""-1h""#, None),
            (r#""1h5""#, None),
            (r#""h""#, None),
            (r#""1y""#, None),
            ("99999999999999999999", None),
            ("[1]", None),
        ] {
            let expected = seconds.map(|seconds| Some(Span(seconds * 1_000)));
            assert_eq!(read(value, |fields| fields.duration("a")), expected, "{value}");
        }
    }

    #[test]
    fn scalars_may_be_strings() {
        assert_eq!(read(r#""256""#, |fields| fields.integer("a")), Some(Some(256)));
        assert_eq!(read("null", |fields| fields.integer("a")), Some(None));
        assert_eq!(read("1.5", |fields| fields.integer("a")), None);
        assert_eq!(read("1", |fields| fields.flag("a")), Some(true));
        assert_eq!(read(r#""yes""#, |fields| fields.flag("a")), None);
        assert_eq!(
            read(r#""x, y""#, |fields| fields.list("a")),
            Some(vec!["x".into(), "y".into()])
        );
        assert_eq!(read(r#"["x,y"]"#, |fields| fields.list("a")), Some(vec!["x,y".into()]));
    }

    #[test]
    fn base64_may_have_line_breaks_and_escapes_but_needs_its_padding() {
        assert_eq!(
            read(r#""YW\r\nJj\/w==\n""#, |fields| fields.bytes("a")),
            Some(b"abc\xff".to_vec())
        );
        assert_eq!(read(r#""YQ""#, |fields| fields.bytes("a")), None);
    }

    #[test]
    fn only_a_value_that_asks_for_something_is_rejected() {
        for (value, is_accepted) in [
            ("0", true),
            (r#""0s""#, true),
            (r#""""#, true),
            ("false", true),
            ("null", true),
            ("1", false),
            ("true", false),
            (r#""1ns""#, false),
            (r#""x""#, false),
            ("-1", false),
            ("[]", false),
        ] {
            assert_eq!(
                read(value, |fields| fields.reject(&["a"])).is_some(),
                is_accepted,
                "{value}"
            );
        }
    }

    #[test]
    fn a_body_is_an_object_or_nothing() {
        for (body, is_valid) in [
            ("", true),
            ("null", true),
            ("\u{feff}{}\r\n", true),
            ("[]", false),
            ("{", false),
            (r#"{"batch_input":[1]}"#, false),
        ] {
            assert_eq!(is_valid_body(body.as_bytes()), is_valid, "{body}");
        }
    }
}
