//! Subject alternative names (RFC 5280, 4.2.1.6), from text like `dns:example.com`.

use std::net::IpAddr;

use super::X509Error;
use crate::encoding::der::{element, primitive};

const NAMES_MAX: usize = 100;
/// The total size limit for alternative names. It keeps a certificate below 20,000 bytes even with
/// the largest key and signature.
const BYTES_MAX: usize = 8192;

/// Encodes the names as concatenated DER `GeneralName` values.
pub(super) fn encode(names: &[String]) -> Result<Vec<u8>, X509Error> {
    let bytes = names.iter().map(String::len).sum();
    let names: Vec<_> = names.iter().flat_map(|list| split_list(list)).collect();
    for (unit, got, max) in [("entries", names.len(), NAMES_MAX), ("bytes", bytes, BYTES_MAX)] {
        if got > max {
            return Err(X509Error::TooLong {
                what: "the list of alternative names",
                unit,
                got,
                max,
            });
        }
    }
    let names = names.iter().zip(1..).map(|(name, position)| general_name(name, position));
    Ok(names.collect::<Result<Vec<_>, _>>()?.concat())
}

/// Splits a list in OpenSSL's form, such as `URI:a,DNS:b`. A URI can contain commas, so only one before
/// a known prefix separates two names.
fn split_list(list: &str) -> impl Iterator<Item = &str> {
    let starts_name = |rest: &str| {
        let start = rest.trim_start().as_bytes();
        let has = |prefix: &&str| {
            start.get(..prefix.len()).is_some_and(|it| it.eq_ignore_ascii_case(prefix.as_bytes()))
        };
        ["dns:", "ip:", "uri:", "email:"].iter().any(has)
    };
    let commas =
        list.match_indices(',').map(|(at, _)| at).filter(move |at| starts_name(&list[at + 1..]));
    let mut start = 0;
    commas.chain([list.len()]).map(move |end| {
        let name = &list[std::mem::replace(&mut start, end + 1)..end];
        if end == list.len() { name.trim_start() } else { name.trim() }
    })
}

fn general_name(name: &str, position: usize) -> Result<Vec<u8>, X509Error> {
    let (kind, value) = name.split_once(':').unwrap_or_default();
    let text =
        |number, is_valid: bool| is_valid.then(|| element(primitive(number), &[value.as_bytes()]));
    let (encoded, rule) = match kind.to_ascii_lowercase().as_str() {
        "email" => (text(1, is_email(value)), "is not an ASCII address like email:me@example.com"),
        "dns" => (
            text(2, is_host(value.strip_prefix("*.").unwrap_or(value))),
            "is not an ASCII host name of at most 253 characters, like dns:example.com",
        ),
        "uri" => {
            (text(6, is_uri(value)), "is not an absolute ASCII URI like uri:https://example.com")
        }
        "ip" => (address(value), "is not an IPv4 or IPv6 address like ip:192.0.2.1"),
        _ => (None, "must begin with dns:, ip:, uri: or email:"),
    };
    encoded.ok_or(X509Error::AlternativeName { position, rule })
}

fn address(text: &str) -> Option<Vec<u8>> {
    Some(match text.parse().ok()? {
        IpAddr::V4(address) => element(primitive(7), &[&address.octets()]),
        IpAddr::V6(address) => element(primitive(7), &[&address.octets()]),
    })
}

fn is_host(host: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.trim_matches('-') == label
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    host.len() <= 253 && host.split('.').all(is_label)
}

fn is_email(email: &str) -> bool {
    email.split_once('@').is_some_and(|(mailbox, host)| is_visible(mailbox) && is_host(host))
}

fn is_uri(uri: &str) -> bool {
    uri.split_once(':').is_some_and(|(scheme, rest)| {
        scheme.starts_with(|first: char| first.is_ascii_alphabetic())
            && scheme.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte))
            && is_visible(rest)
    })
}

fn is_visible(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}
