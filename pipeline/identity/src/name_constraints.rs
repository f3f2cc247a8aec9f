//! Checks X.509 name constraints on URIs and e-mail addresses (RFC 5280, section 4.2.1.10).
//!
//! The webpki crate does not support these constraints, and rejects every chain to which one
//! applies. We hide them by giving webpki modified copies of the CA certificates, and check them
//! here instead. Signatures are always verified over the original bytes.

use rustls_pki_types::{
    AlgorithmIdentifier, DnsName, InvalidSignature, SignatureVerificationAlgorithm,
};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, GeneralSubtree};

/// The ASN.1 tags of X.509 `GeneralName` variants.
const RFC822_NAME: u8 = 0x81;
const URI: u8 = 0x86;
const REGISTERED_ID: u8 = 0x88;

/// A CA certificate, and a copy of equal length in which URI and e-mail name constraints are hidden
/// from webpki.
#[derive(Debug)]
pub(crate) struct MaskedCertificate<'a> {
    original: &'a [u8],
    pub(crate) masked: Vec<u8>,
}

impl<'a> MaskedCertificate<'a> {
    /// Makes a copy of a CA certificate in which URI and e-mail name constraints, which webpki does
    /// not support, are hidden from it. If a constraint cannot be hidden, webpki rejects the chains
    /// that it applies to.
    pub(crate) fn new(original: &'a [u8]) -> Self {
        let mut masked = original.to_vec();
        if let Ok((_, certificate)) = x509_parser::parse_x509_certificate(original)
            && let Ok(Some(extension)) = certificate.name_constraints()
        {
            let subtrees =
                [&extension.value.permitted_subtrees, &extension.value.excluded_subtrees];
            for subtree in subtrees.into_iter().flatten().flatten() {
                if let GeneralName::URI(base) | GeneralName::RFC822Name(base) = subtree.base
                    && base.len() < 0x80
                    && let Some(start) = offset(original, base.as_bytes())
                    && let [.., tag @ (RFC822_NAME | URI), _length] = &mut masked[..start]
                {
                    *tag = REGISTERED_ID;
                }
            }
        }
        Self { original, masked }
    }
}

/// Given a slice of one of the modified CA certificates that were passed to webpki, returns the
/// same range of the original certificate. The copy is identified by memory address, not by
/// content, because a client could send a certificate that equals the modified copy of another.
pub(crate) fn unmask<'a>(certificates: &[MaskedCertificate<'a>], part: &[u8]) -> Option<&'a [u8]> {
    certificates.iter().find_map(|it| it.original[offset(&it.masked, part)?..].get(..part.len()))
}

fn offset(whole: &[u8], part: &[u8]) -> Option<usize> {
    whole.element_offset(part.first()?)
}

/// Verifies signatures over the original certificate bytes instead of the modified copies that
/// webpki was given.
#[derive(Debug)]
pub(crate) struct UnmaskingAlgorithm<'a> {
    pub(crate) inner: &'a dyn SignatureVerificationAlgorithm,
    pub(crate) certificates: &'a [MaskedCertificate<'a>],
}

impl SignatureVerificationAlgorithm for UnmaskingAlgorithm<'_> {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        self.inner.verify_signature(
            key,
            unmask(self.certificates, message).unwrap_or(message),
            signature,
        )
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.inner.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.inner.signature_alg_id()
    }
}

/// Whether the constraints of `ca` allow all URIs and e-mail addresses of `certificate`.
pub(crate) fn permits(ca: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
    // This function checks only the name constraints that were hidden from webpki. If the CA's
    // extension is missing or cannot be parsed, none were hidden, so there is nothing to check.
    let Ok(Some(extension)) = ca.name_constraints() else { return true };
    let Ok(alternative) = certificate.subject_alternative_name() else { return false };
    let mut names = alternative.map_or_default(|it| it.value.general_names.clone());
    names.extend(
        certificate
            .subject()
            .iter_email()
            .map(|it| GeneralName::RFC822Name(it.as_str().unwrap_or(""))),
    );
    names.iter().all(|name| {
        let permitted = compare(name, extension.value.permitted_subtrees.as_deref());
        let excluded = compare(name, extension.value.excluded_subtrees.as_deref());
        permitted.is_some_and(|it| it.is_empty() || it.contains(&true))
            && excluded.is_some_and(|it| !it.contains(&true))
    })
}

/// Matches a name against each constraint subtree of the same type. Returns `None` if the name is
/// malformed.
fn compare(name: &GeneralName<'_>, subtrees: Option<&[GeneralSubtree<'_>]>) -> Option<Vec<bool>> {
    let results =
        subtrees.into_iter().flatten().filter_map(|subtree| match (name, &subtree.base) {
            (GeneralName::URI(uri), GeneralName::URI(base)) => Some(uri_matches(uri, base)),
            (GeneralName::RFC822Name(address), GeneralName::RFC822Name(base)) => {
                Some(email_matches(address, base))
            }
            (GeneralName::Invalid(..), _) => Some(None),
            _ => None,
        });
    results.collect()
}

fn uri_matches(uri: &str, base: &str) -> Option<bool> {
    let authority = uri.split_once(':')?.1.strip_prefix("//")?.split(['/', '?', '#']).next()?;
    let without_port = authority.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
    host_matches(without_port.map_or(authority, |(host, _)| host), base)
}

fn email_matches(address: &str, base: &str) -> Option<bool> {
    let (local, host) =
        address.split_once('@').filter(|(local, _)| !local.contains(['"', '\\']))?;
    match base.split_once('@') {
        Some((base_local, base_host)) => {
            Some(host_matches(host, base_host)? && local == base_local)
        }
        None => host_matches(host, base),
    }
}

/// Matches a host against a name constraint. A `base` with a leading dot matches subdomains; any
/// other must match exactly.
fn host_matches(host: &str, base: &str) -> Option<bool> {
    let is_name = DnsName::try_from(host).is_ok() && !host.ends_with('.');
    let host = host.to_ascii_lowercase();
    let base = base.to_ascii_lowercase();
    is_name.then(|| if base.starts_with('.') { host.ends_with(&base) } else { host == base })
}
