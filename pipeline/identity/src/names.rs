//! Extracts the subject name from a client certificate.

use std::fmt::Write;

use model_types::issuer::{CertificateRules, SubjectSource};
use rustls_pki_types::DnsName;
use x509_parser::asn1_rs::ToDer;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

/// Short names for distinguished name attributes: those of RFC 4514, section 3, and two more
/// registered for LDAP.
const DESCRIPTORS: [(&str, &str); 11] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.5", "serialNumber"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
    ("1.2.840.113549.1.9.1", "emailAddress"),
];

/// Returns the certificate's subject name from the configured field, or `None` unless there is
/// exactly one such name.
pub(crate) fn subject(leaf: &X509Certificate<'_>, rules: &CertificateRules) -> Option<String> {
    if let Some(domain) = &rules.trust_domain {
        return alternative_name(leaf, SubjectSource::Uri).filter(|uri| is_spiffe_id(uri, domain));
    }
    match rules.subject_from {
        SubjectSource::Uri | SubjectSource::Email => alternative_name(leaf, rules.subject_from),
        // Reject wildcards, which identify no single client, and trailing dots, which would give a
        // name two spellings.
        SubjectSource::Dns => alternative_name(leaf, SubjectSource::Dns)
            .filter(|name| DnsName::try_from(name.as_str()).is_ok() && !name.ends_with('.'))
            .map(|name| name.to_ascii_lowercase()),
        SubjectSource::CommonName => {
            only(leaf.subject().iter_common_name())?.as_str().ok().map(str::to_owned)
        }
        SubjectSource::Subject => distinguished_name(leaf.subject()),
    }
}

fn only<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    items.next().filter(|_| items.next().is_none())
}

fn alternative_name(leaf: &X509Certificate<'_>, source: SubjectSource) -> Option<String> {
    let names = &leaf.subject_alternative_name().ok()??.value.general_names;
    // The certificate must have exactly one alternative name of the requested type. Reject it if
    // any name cannot be parsed, because that could be a second one.
    if names.iter().any(|name| matches!(name, GeneralName::Invalid(..))) {
        return None;
    }
    let matching = names.iter().filter_map(|name| match (source, name) {
        (SubjectSource::Uri, GeneralName::URI(text))
        | (SubjectSource::Dns, GeneralName::DNSName(text))
        | (SubjectSource::Email, GeneralName::RFC822Name(text)) => Some(*text),
        _ => None,
    });
    only(matching).filter(|text| text.is_ascii()).map(str::to_owned)
}

/// Whether `uri` is a canonical SPIFFE ID in this trust domain (SPIFFE-ID, section 2). `..` and `%`
/// are rejected, because alternative spellings of an ID could evade the wildcard patterns that
/// assign subjects to groups.
fn is_spiffe_id(uri: &str, domain: &str) -> bool {
    let is_segment = |segment: &str| {
        !matches!(segment, "" | "." | "..")
            && segment.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
    };
    let parts = uri.strip_prefix("spiffe://").and_then(|rest| rest.split_once('/'));
    parts.is_some_and(|(host, path)| host == domain && path.split('/').all(is_segment))
}

/// Formats a distinguished name as in RFC 4514, last component first.
fn distinguished_name(name: &X509Name<'_>) -> Option<String> {
    let parts = name
        .iter_rdn()
        .map(|part| Some(part.iter().map(attribute).collect::<Option<Vec<_>>>()?.join("+")));
    let mut parts = parts.collect::<Option<Vec<_>>>()?;
    parts.reverse();
    Some(parts.join(","))
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let oid = attribute.attr_type().to_id_string();
    let descriptor = DESCRIPTORS.iter().find(|(it, _)| *it == oid).map(|(_, name)| *name);
    if let (Some(descriptor), Ok(value)) = (descriptor, attribute.as_str()) {
        return Some(format!("{descriptor}={}", escaped(value)));
    }
    let mut text = format!("{}=#", descriptor.unwrap_or(&oid));
    for byte in attribute.attr_value().to_der_vec().ok()? {
        write!(text, "{byte:02X}").ok()?;
    }
    Some(text)
}

/// Escapes special characters in a distinguished name's value as hex. Escaping a comma as `\,`
/// would be unsafe: the subject pattern `*,O=Acme` would then match `CN=x\,O=Acme`, which has no
/// organization.
fn escaped(value: &str) -> String {
    let pieces = value.char_indices().map(|(at, character)| {
        let is_special = match character {
            ' ' => at == 0 || at + 1 == value.len(),
            '#' => at == 0,
            _ => "\"+,;<=>\\".contains(character),
        };
        if is_special { format!("\\{:02X}", u32::from(character)) } else { character.into() }
    });
    pieces.collect()
}
