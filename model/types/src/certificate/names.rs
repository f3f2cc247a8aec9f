//! The names in a certificate, in canonical form.

use std::fmt;
use std::net::IpAddr;

const DNS_NAME_MAX: usize = 253;
const DNS_LABEL_MAX: usize = 63;
const URI_MAX: usize = 2_048;

/// A subject alternative name. Two spellings of one name give equal values.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum SubjectName {
    Dns(String),
    Ip(IpAddr),
    Uri(String),
}

/// Why a name or a pattern is not valid. It contains the text.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum CertificateNameError {
    #[error(
        "{0:?} is not a host name: it must have labels of letters, digits and hyphens, an \
         internationalized name must be in its `xn--` form, and only the first label may be `*`"
    )]
    Dns(String),
    #[error(
        "{0:?} is not a supported URI: it must look like scheme://host/path, without a user, query, \
         fragment, percent sign or dot segment"
    )]
    Uri(String),
}

impl SubjectName {
    /// Parses a host name, whose first label may be a wildcard.
    pub fn dns(text: &str) -> Result<Self, CertificateNameError> {
        // A wildcard directly under a top-level domain would cover unrelated hosts.
        let is_wildcard = |labels: &[&str], position| position == 0 && labels.len() > 2;
        canonical_dns(text, &|labels, position| {
            labels[position] == "*" && is_wildcard(labels, position)
        })
        .map(Self::Dns)
    }

    pub fn ip(address: IpAddr) -> Self {
        Self::Ip(address.to_canonical())
    }

    pub fn uri(text: &str) -> Result<Self, CertificateNameError> {
        canonical_uri(text, false).map(Self::Uri)
    }

    /// Parses a common name, which is an IP address or a host name.
    pub fn host(text: &str) -> Result<Self, CertificateNameError> {
        text.parse().map(Self::ip).or_else(|_| Self::dns(text))
    }

    /// Parses a name of any kind.
    pub fn parse(text: &str) -> Result<Self, CertificateNameError> {
        if text.contains("://") { Self::uri(text) } else { Self::host(text) }
    }
}

impl fmt::Display for SubjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Dns(text) | Self::Uri(text) => f.write_str(text),
            Self::Ip(address) => address.fmt(f),
        }
    }
}

/// Lowercases a host name and removes its final dot. A label that is not valid in DNS is accepted
/// only if `is_wildcard` returns true for it.
pub(super) fn canonical_dns(
    text: &str,
    is_wildcard: &dyn Fn(&[&str], usize) -> bool,
) -> Result<String, CertificateNameError> {
    let name = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
    let labels: Vec<_> = name.split('.').collect();
    let is_label = |label: &str| {
        (1..=DNS_LABEL_MAX).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    // Resolvers read names such as `10.1` and `0x7f000001` as addresses.
    let last = labels[labels.len() - 1];
    let is_number = last.bytes().all(|byte| byte.is_ascii_digit())
        || last
            .strip_prefix("0x")
            .is_some_and(|rest| rest.bytes().all(|byte| byte.is_ascii_hexdigit()));
    let is_valid = name.len() <= DNS_NAME_MAX
        && !is_number
        && (0..labels.len()).all(|at| is_label(labels[at]) || is_wildcard(&labels, at));
    if is_valid { Ok(name) } else { Err(CertificateNameError::Dns(excerpt(text))) }
}

/// Lowercases the scheme and the host. Anything that a verifier might normalize to another URI is
/// rejected.
pub(super) fn canonical_uri(text: &str, is_pattern: bool) -> Result<String, CertificateNameError> {
    let parse = || {
        let (scheme, rest) = text.split_once("://").filter(|_| text.len() <= URI_MAX)?;
        let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let consists_of = |text: &str, others: &str| {
            !text.is_empty()
                && text.chars().all(|found| found.is_ascii_alphanumeric() || others.contains(found))
        };
        let is_segment = |segment: &str| {
            (consists_of(segment, "-._~:@+=") && !matches!(segment, "." | ".."))
                || (is_pattern && matches!(segment, "*" | "**"))
        };
        let is_valid = scheme.starts_with(|first: char| first.is_ascii_alphabetic())
            && consists_of(scheme, "+-.")
            && consists_of(host, "-._:")
            && path.split('/').skip(1).all(is_segment);
        is_valid.then(|| {
            format!("{}://{}{path}", scheme.to_ascii_lowercase(), host.to_ascii_lowercase())
        })
    };
    parse().ok_or_else(|| CertificateNameError::Uri(excerpt(text)))
}

fn excerpt(text: &str) -> String {
    text.chars().take(DNS_NAME_MAX).collect()
}
