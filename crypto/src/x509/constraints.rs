//! Name constraints (RFC 5280, section 4.2.1.10) and the usages of a CA's certificate: writes those of
//! an external intermediate, and checks a new certificate against those of its issuers.

use std::fmt;
use std::net::IpAddr;

use model_types::{CertificateUsage, Network, SubjectName};
use x509_parser::prelude::{FromDer, GeneralName, GeneralSubtree, X509Certificate, X509Name};

use super::{Holder, TRUE, extension, subject};
use crate::encoding::der::{constructed, element, primitive, sequence};

const NAME_CONSTRAINTS: &[u8] = b"\x55\x1d\x1e";
/// A reserved domain (RFC 2606). Verifiers disagree about whether an empty name excludes every name,
/// so a form is excluded by permitting only this domain, and excluding it too.
const NO_DOMAIN: &str = "invalid";

/// The names for which an intermediate may issue. A form without an entry is excluded.
#[derive(Clone, Debug, Default)]
pub struct NameConstraints {
    pub dns_domains: Vec<String>,
    pub ip_ranges: Vec<Network>,
    pub uri_domains: Vec<String>,
    pub email_domains: Vec<String>,
}

/// What a CA's certificate allows below it.
#[derive(Clone, Debug, Default)]
pub struct IssuerLimits {
    permitted: Vec<Subtree>,
    excluded: Vec<Subtree>,
    /// `None` if all are allowed.
    usages: Option<Vec<CertificateUsage>>,
}

/// A set of names of one form. Text is in lower case.
#[derive(Clone, Debug)]
enum Subtree {
    Dns(String),
    /// An address followed by its mask.
    Ip(Vec<u8>),
    Uri(String),
    Email(String),
    /// The first components of a subject.
    Directory(Vec<String>),
}

impl NameConstraints {
    /// Describes each entry with its form, such as `dns:shop.example`.
    pub fn entries(&self) -> Vec<String> {
        self.permitted().iter().map(ToString::to_string).collect()
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut permitted = self.permitted();
        let mut excluded = Vec::new();
        for (domains, form) in self.domains() {
            if domains.is_empty() {
                permitted.push(form(NO_DOMAIN.into()));
                excluded.push(form(NO_DOMAIN.into()));
            }
        }
        for bytes in [8, 32] {
            if self.ip_ranges.is_empty() {
                excluded.push(Subtree::Ip(vec![0; bytes]));
            } else if self.ip_ranges.iter().all(|range| range.address_and_mask().len() != bytes) {
                // GnuTLS allows an IP version that has no entry, and Java applies the exclusion of a
                // whole version to the other too. So the zero address takes the part of `NO_DOMAIN`.
                let zero = Subtree::Ip([vec![0; bytes / 2], vec![0xff; bytes / 2]].concat());
                permitted.push(zero.clone());
                excluded.push(zero);
            }
        }
        let list = |number, subtrees: &[Subtree]| {
            let encoded: Vec<_> = subtrees.iter().flat_map(Subtree::encode).collect();
            if encoded.is_empty() { encoded } else { element(constructed(number), &[&encoded]) }
        };
        extension(NAME_CONSTRAINTS, TRUE, &sequence(&[&list(0, &permitted), &list(1, &excluded)]))
    }

    fn permitted(&self) -> Vec<Subtree> {
        let domains =
            self.domains().into_iter().flat_map(|(all, form)| all.iter().cloned().map(form));
        domains
            .chain(self.ip_ranges.iter().map(|range| Subtree::Ip(range.address_and_mask())))
            .collect()
    }

    fn domains(&self) -> [(&[String], Form); 3] {
        [
            (&self.dns_domains, Subtree::Dns),
            (&self.uri_domains, Subtree::Uri),
            (&self.email_domains, Subtree::Email),
        ]
    }
}

/// Makes a subtree of one form from a domain.
type Form = fn(String) -> Subtree;

/// Whether OpenSSL takes a common name for a host name. It accepts more than [`SubjectName::dns`].
fn looks_like_host(text: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty()
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
    };
    text.contains('.') && text.split('.').all(is_label)
}

impl IssuerLimits {
    pub(super) fn parse(certificate: &X509Certificate<'_>) -> Option<Self> {
        let names = certificate.name_constraints().ok()?.map(|found| found.value);
        let subtrees = |list: Option<&Vec<GeneralSubtree<'_>>>| -> Vec<Subtree> {
            list.into_iter().flatten().filter_map(|subtree| Subtree::parse(&subtree.base)).collect()
        };
        let usages = certificate.extended_key_usage().ok()?.map(|found| found.value);
        let usages = usages.filter(|usages| !usages.any).map(|usages| {
            let server = usages.server_auth.then_some(CertificateUsage::Server);
            server
                .into_iter()
                .chain(usages.client_auth.then_some(CertificateUsage::Client))
                .collect()
        });
        Some(Self {
            permitted: subtrees(names.and_then(|names| names.permitted_subtrees.as_ref())),
            excluded: subtrees(names.and_then(|names| names.excluded_subtrees.as_ref())),
            usages,
        })
    }

    /// Describes each limit for people.
    pub fn entries(&self) -> Vec<String> {
        let permitted = self.permitted.iter().map(|subtree| format!("permits {subtree}"));
        let excluded = self.excluded.iter().map(|subtree| format!("excludes {subtree}"));
        let missing = CertificateUsage::ALL.iter().filter(|usage| !self.allows(**usage));
        permitted
            .chain(excluded)
            .chain(missing.map(|usage| format!("excludes the usage {usage}")))
            .collect()
    }

    /// Describes the first part of a new certificate for which verifiers would reject it, if any.
    pub fn violation(&self, holder: &Holder<'_>) -> Option<String> {
        if let Holder::EndEntity { names, usages, .. } = holder {
            if let Some(usage) = usages.iter().find(|usage| !self.allows(**usage)) {
                return Some(format!("the usage `{usage}`"));
            }
            let is_allowed = |name: &SubjectName| {
                self.allows_name(|subtree| subtree.contains(name))
                    && !self.excluded.iter().any(|subtree| subtree.is_under_wildcard(name))
            };
            if let Some(name) = names.iter().find(|name| !is_allowed(name)) {
                return Some(format!("the name {name}"));
            }
            // Without a DNS name, OpenSSL takes a common name with a dot for one.
            let has_dns_name = names.iter().any(|name| matches!(name, SubjectName::Dns(_)));
            for name in names.iter().filter(|_| !has_dns_name) {
                if let SubjectName::Common(text) = name
                    && looks_like_host(text)
                    && !is_allowed(&SubjectName::Dns(text.to_ascii_lowercase()))
                {
                    return Some(format!("the common name {name}, which looks like a host name"));
                }
            }
        }
        if self.permitted.is_empty() && self.excluded.is_empty() {
            return None;
        }
        let name = holder.subject();
        let parts = X509Name::from_der(&name).map_or_default(|(_, name)| components(&name));
        let contains = |subtree: &Subtree| {
            let Subtree::Directory(start) = subtree else { return None };
            Some(parts.starts_with(start))
        };
        (!parts.is_empty() && !self.allows_name(contains))
            .then(|| format!("the subject {}", subject::der_text(&name)))
    }

    fn allows(&self, usage: CertificateUsage) -> bool {
        self.usages.as_ref().is_none_or(|usages| usages.contains(&usage))
    }

    /// `contains` returns `None` for a subtree of another form than the name.
    fn allows_name(&self, contains: impl Fn(&Subtree) -> Option<bool>) -> bool {
        self.permitted.iter().filter_map(&contains).max().unwrap_or(true)
            && !self.excluded.iter().filter_map(&contains).any(|is_inside| is_inside)
    }
}

impl Subtree {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no certificate gets a name of another form"
    )]
    fn parse(name: &GeneralName<'_>) -> Option<Self> {
        Some(match name {
            GeneralName::DNSName(domain) => Self::Dns(domain.to_ascii_lowercase()),
            GeneralName::IPAddress(bytes) => Self::Ip(bytes.to_vec()),
            GeneralName::URI(domain) => Self::Uri(domain.to_ascii_lowercase()),
            GeneralName::RFC822Name(domain) => Self::Email(domain.to_ascii_lowercase()),
            GeneralName::DirectoryName(name) => Self::Directory(components(name)),
            _ => return None,
        })
    }

    fn encode(&self) -> Vec<u8> {
        let (number, bytes) = match self {
            Self::Email(domain) => (1, domain.as_bytes()),
            Self::Dns(domain) => (2, domain.as_bytes()),
            Self::Uri(domain) => (6, domain.as_bytes()),
            Self::Ip(bytes) => (7, &bytes[..]),
            Self::Directory(_) => return Vec::new(),
        };
        sequence(&[&element(primitive(number), &[bytes])])
    }

    /// Returns `None` if the name has another form.
    fn contains(&self, name: &SubjectName) -> Option<bool> {
        let is_host = |host: &str, domain: &str| {
            if domain.starts_with('.') {
                host.ends_with(domain)
            } else {
                domain.is_empty() || host == domain
            }
        };
        Some(match (self, name) {
            (Self::Dns(domain), SubjectName::Dns(host)) => {
                is_host(host, domain) || host.ends_with(&format!(".{domain}"))
            }
            (Self::Uri(domain), SubjectName::Uri(uri)) => {
                is_host(uri.split_once("://")?.1.split(['/', ':']).next()?, domain)
            }
            (Self::Email(wanted), SubjectName::Email(address)) => {
                wanted.eq_ignore_ascii_case(address) || is_host(address.split_once('@')?.1, wanted)
            }
            (Self::Ip(range), SubjectName::Ip(address)) => {
                let octets = match address {
                    IpAddr::V4(address) => address.octets().to_vec(),
                    IpAddr::V6(address) => address.octets().to_vec(),
                };
                let (first, mask) = range.split_at(range.len() / 2);
                first.len() == octets.len()
                    && (0..octets.len()).all(|at| (octets[at] ^ first[at]) & mask[at] == 0)
            }
            _ => return None,
        })
    }

    /// Whether `name` is a wildcard that matches this subtree's own domain.
    fn is_under_wildcard(&self, name: &SubjectName) -> bool {
        let (Self::Dns(domain), SubjectName::Dns(host)) = (self, name) else { return false };
        let parent = domain.split_once('.').map(|(_, parent)| parent);
        parent.is_some() && host.strip_prefix("*.") == parent
    }
}

impl fmt::Display for Subtree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Dns(domain) => write!(f, "dns:{}", domain.escape_debug()),
            Self::Uri(domain) => write!(f, "uri:{}", domain.escape_debug()),
            Self::Email(domain) => write!(f, "email:{}", domain.escape_debug()),
            Self::Directory(parts) => write!(f, "subject:/{}", parts.join("/")),
            Self::Ip(range) => {
                let (first, mask) = range.split_at(range.len() / 2);
                let prefix: u32 = mask.iter().map(|byte| byte.count_ones()).sum();
                let address = <[u8; 4]>::try_from(first)
                    .map(IpAddr::from)
                    .or_else(|_| <[u8; 16]>::try_from(first).map(IpAddr::from));
                write!(
                    f,
                    "ip:{}/{prefix}",
                    address.map_or_else(|_| hex::encode(first), |ip| ip.to_string())
                )
            }
        }
    }
}

/// The components of a name in their DER order, in the form in which they are compared.
fn components(name: &X509Name<'_>) -> Vec<String> {
    name.iter_attributes().map(|pair| subject::pair_text(pair).to_lowercase()).collect()
}
