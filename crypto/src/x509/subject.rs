//! Parses and formats X.509 distinguished names (RFC 4514). The text form lists components in the
//! reverse of their DER order: `CN=a,O=b` is encoded with `O=b` first.

use model_types::limits::SUBJECT_MAX;
use x509_parser::prelude::FromDer;
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

use super::{X509Error, alternative};
use crate::encoding::der::{self, IA5_STRING, PRINTABLE_STRING, UTF8_STRING};

/// Characters that must be escaped with a backslash anywhere in a value.
const SPECIAL: &str = "\"+,;<>\\";

struct Attribute {
    name: &'static str,
    oid: &'static [u8],
    tag: u8,
    /// The maximum length of this name attribute's value (RFC 5280, appendix A). A domain component
    /// (DC) has the length limit of a DNS label.
    characters_max: usize,
}

#[rustfmt::skip]
const ATTRIBUTES: [Attribute; 9] = [
    Attribute { name: "CN", oid: b"\x55\x04\x03", tag: UTF8_STRING, characters_max: 64 },
    Attribute { name: "O", oid: b"\x55\x04\x0a", tag: UTF8_STRING, characters_max: 64 },
    Attribute { name: "OU", oid: b"\x55\x04\x0b", tag: UTF8_STRING, characters_max: 64 },
    Attribute { name: "C", oid: b"\x55\x04\x06", tag: PRINTABLE_STRING, characters_max: 2 },
    Attribute { name: "ST", oid: b"\x55\x04\x08", tag: UTF8_STRING, characters_max: 128 },
    Attribute { name: "L", oid: b"\x55\x04\x07", tag: UTF8_STRING, characters_max: 128 },
    Attribute { name: "DC", oid: b"\x09\x92\x26\x89\x93\xf2\x2c\x64\x01\x19", tag: IA5_STRING, characters_max: 63 },
    Attribute { name: "emailAddress", oid: b"\x2a\x86\x48\x86\xf7\x0d\x01\x09\x01", tag: IA5_STRING, characters_max: 255 },
    Attribute { name: "serialNumber", oid: b"\x55\x04\x05", tag: PRINTABLE_STRING, characters_max: 64 },
];

/// The subject name and alternative names of a certificate or certificate request.
#[derive(Clone, Debug)]
pub struct Subject {
    /// The subject as a DER-encoded X.509 `Name`.
    pub(super) name: Vec<u8>,
    /// The alternative names, as concatenated DER `GeneralName` values.
    pub(super) alternatives: Vec<u8>,
}

impl Subject {
    /// Parses a name such as `CN=a,O=b` or `/O=b/CN=a`, and alternative names that start with `dns:`, `ip:`,
    /// `uri:` or `email:`. Unescaped spaces around types and values are ignored.
    pub fn parse(name: &str, san: &[String]) -> Result<Self, X509Error> {
        if name.len() > SUBJECT_MAX {
            let got = name.len();
            let max = SUBJECT_MAX;
            return Err(X509Error::TooLong { what: "the subject", unit: "bytes", got, max });
        }
        let parts = match split_at_slashes(name)? {
            Some(parts) => {
                parts.iter().zip(1..).map(|(part, position)| encode(part, position)).collect()
            }
            None => encode_reversed(name),
        };
        let parts: Vec<_> = parts?;
        Ok(Self {
            name: der::sequence(&[&parts.concat()]),
            alternatives: alternative::encode(san)?,
        })
    }

    /// Appends a `serialNumber`, which tells the keys of one CA apart.
    #[must_use]
    pub fn with_serial_number(self, number: u32) -> Self {
        let parts = der::content(der::SEQUENCE, &self.name).unwrap_or_default();
        let last = encode(&format!("serialNumber={number}"), 1).expect("digits are printable");
        Self { name: der::sequence(&[parts, &last]), ..self }
    }

    /// The name in RFC 4514 format.
    pub fn text(&self) -> String {
        der_text(&self.name)
    }
}

fn encode_reversed(name: &str) -> Result<Vec<Vec<u8>>, X509Error> {
    let mut escaped = false;
    let is_separator = |character| {
        let separates = character == ',' && !escaped;
        escaped = character == '\\' && !escaped;
        separates
    };
    let parts = name.split(is_separator).zip(1..).map(|(part, position)| encode(part, position));
    let mut parts = parts.collect::<Result<Vec<_>, _>>()?;
    parts.reverse();
    Ok(parts)
}

/// Splits a name in OpenSSL's form, `/CN=a/O=b`, which lists its components in their DER order. The
/// first slash is optional. Returns `None` if no slash precedes an attribute.
fn split_at_slashes(name: &str) -> Result<Option<Vec<String>>, X509Error> {
    let separates = |separator: char| {
        let positions = name.match_indices(separator).map(|(at, _)| at);
        positions.filter(move |at| {
            starts_with_attribute(&name[at + 1..]) && !name[..*at].ends_with('\\')
        })
    };
    let slashes: Vec<_> = separates('/').collect();
    if slashes.is_empty() {
        return Ok(None);
    }
    if separates(',').next().is_some() {
        let rule = "must separate its parts with commas or with slashes, not with both";
        return Err(X509Error::Attribute { attribute: "the subject", rule });
    }
    // OpenSSL also accepts a slash at the end.
    let name = name.strip_suffix('/').filter(|rest| !rest.ends_with('\\')).unwrap_or(name);
    let starts = std::iter::once(0).chain(slashes.iter().map(|at| at + 1));
    let parts = starts
        .zip(slashes.iter().copied().chain([name.len()]))
        .map(|(start, end)| &name[start..end]);
    // In this form, only a slash needs a backslash.
    let to_rfc_4514 = |part: &str| {
        let (attribute, value) = part.split_once('=')?;
        Some(format!("{attribute}={}", escape(value.replace("\\/", "/").trim())))
    };
    let parts = parts.filter(|part| !part.trim().is_empty());
    Ok(Some(parts.map(|part| to_rfc_4514(part).unwrap_or_else(|| part.to_owned())).collect()))
}

fn starts_with_attribute(text: &str) -> bool {
    let name = text.split_once('=').map_or("", |(name, _)| name.trim());
    ATTRIBUTES.iter().any(|attribute| attribute.name.eq_ignore_ascii_case(name))
}

/// Encodes one `TYPE=value` component as a `RelativeDistinguishedName`.
fn encode(part: &str, position: usize) -> Result<Vec<u8>, X509Error> {
    let (name, value) = part.split_once('=').ok_or(X509Error::NoAttribute(position))?;
    let name = name.trim();
    let attribute = ATTRIBUTES
        .iter()
        .find(|attribute| attribute.name.eq_ignore_ascii_case(name))
        .ok_or_else(|| X509Error::UnknownAttribute(name.chars().take(32).collect()))?;
    let value = attribute.unescape(value.trim_start_matches(' '))?;
    attribute.check(&value)?;
    let value = der::element(attribute.tag, &[value.as_bytes()]);
    let pair = der::sequence(&[&der::element(der::OID, &[attribute.oid]), &value]);
    Ok(der::element(der::SET, &[&pair]))
}

impl Attribute {
    fn unescape(&self, text: &str) -> Result<String, X509Error> {
        if text.starts_with('#') {
            return Err(self.violation("begins with #, which needs a backslash before it"));
        }
        let is_special = |byte: &u8| SPECIAL.as_bytes().contains(byte);
        let mut rest = text.as_bytes();
        let mut value = Vec::new();
        while rest.iter().any(|byte| *byte != b' ') {
            let (byte, length) = match rest {
                [b'\\', byte, ..] if is_special(byte) || b" #=".contains(byte) => (*byte, 2),
                [b'\\', digits @ ..] => {
                    let byte = digits.get(..2).and_then(|digits| hex::decode(digits).ok());
                    let rule =
                        "has a backslash before neither a special character nor two hex digits";
                    (byte.ok_or(self.violation(rule))?[0], 3)
                }
                [byte, ..] if !is_special(byte) => (*byte, 1),
                _ => {
                    return Err(
                        self.violation("has one of \" + ; < > without a backslash before it")
                    );
                }
            };
            value.push(byte);
            rest = &rest[length..];
        }
        String::from_utf8(value).map_err(|_| self.violation("has escapes that are not UTF-8"))
    }

    fn check(&self, value: &str) -> Result<(), X509Error> {
        let is_printable =
            |byte: u8| byte.is_ascii_alphanumeric() || b" '()+,-./:=?".contains(&byte);
        let is_country = value.len() == 2 && value.bytes().all(|byte| byte.is_ascii_uppercase());
        let got = value.chars().count();
        let max = self.characters_max;
        if value.is_empty() {
            Err(self.violation("is empty"))
        } else if self.name == "C" && !is_country {
            Err(self.violation("must be two capital letters, such as DE"))
        } else if got > max {
            Err(X509Error::TooLong { what: self.name, unit: "characters", got, max })
        } else if value.contains(char::is_control) {
            Err(self.violation("has a control character"))
        } else if self.tag == IA5_STRING && !value.is_ascii() {
            Err(self.violation("must be ASCII"))
        } else if self.tag == PRINTABLE_STRING && !value.bytes().all(is_printable) {
            Err(self
                .violation("may have only ASCII letters, digits, blanks and ' ( ) + , - . / : = ?"))
        } else {
            Ok(())
        }
    }

    fn violation(&self, rule: &'static str) -> X509Error {
        X509Error::Attribute { attribute: self.name, rule }
    }
}

/// Formats a distinguished name as one line of RFC 4514 text.
pub(super) fn text(name: &X509Name<'_>) -> String {
    let parts = name.iter().map(|part| part.iter().map(pair_text).collect::<Vec<_>>().join("+"));
    let mut parts: Vec<_> = parts.collect();
    parts.reverse();
    parts.join(",")
}

/// Like [`text`], for a name in DER. A malformed name gives an empty text.
pub(super) fn der_text(name: &[u8]) -> String {
    X509Name::from_der(name).map_or_default(|(_, name)| text(&name))
}

/// Decodes an attribute of any of the string types that RFC 5280 allows in a name.
pub(super) fn value_text(pair: &AttributeTypeAndValue<'_>) -> Option<String> {
    const TELETEX_STRING: u32 = 20;
    const UNIVERSAL_STRING: u32 = 28;
    const BMP_STRING: u32 = 30;
    let value = pair.attr_value();
    match value.header.tag().0 {
        // OpenSSL writes Latin-1 here.
        TELETEX_STRING => Some(value.data.iter().copied().map(char::from).collect()),
        UNIVERSAL_STRING => {
            let (units, []) = value.data.as_chunks::<4>() else { return None };
            units.iter().map(|unit| char::from_u32(u32::from_be_bytes(*unit))).collect()
        }
        BMP_STRING => {
            let (units, []) = value.data.as_chunks::<2>() else { return None };
            let units = units.iter().map(|unit| u16::from_be_bytes(*unit));
            char::decode_utf16(units).map(Result::ok).collect()
        }
        _ => pair.as_str().ok().map(str::to_owned),
    }
}

pub(super) fn pair_text(pair: &AttributeTypeAndValue<'_>) -> String {
    let known = ATTRIBUTES.iter().find(|known| known.oid == pair.attr_type().as_bytes());
    let name = known.map_or_else(|| pair.attr_type().to_id_string(), |known| known.name.to_owned());
    if let Some(value) = value_text(pair) {
        return format!("{name}={}", escape(&value));
    }
    let value = pair.attr_value();
    let tag = value.header.raw_tag().and_then(<[u8]>::first).copied().unwrap_or_default();
    format!("{name}=#{}", hex::encode(der::element(tag, &[value.data])))
}

fn escape(value: &str) -> String {
    let mut text = String::new();
    for (at, character) in value.char_indices() {
        // Escape Unicode bidirectional controls, which could make one name look like another.
        let is_mark = matches!(character, '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if character.is_control() || is_mark {
            for byte in character.to_string().bytes() {
                text.push('\\');
                text.push_str(&hex::encode([byte]));
            }
            continue;
        }
        let is_outer_blank = character == ' ' && (at == 0 || at + 1 == value.len());
        if SPECIAL.contains(character) || is_outer_blank || (character == '#' && at == 0) {
            text.push('\\');
        }
        text.push(character);
    }
    text
}
