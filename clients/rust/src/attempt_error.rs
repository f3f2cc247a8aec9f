//! Decides from an HTTP error whether the request may have reached the node.

use std::error::Error as _;

/// The reason why an attempt got no response.
pub(crate) enum AttemptError {
    /// The request was not sent: nothing happened.
    NotSent(String),
    /// The TLS handshake failed because one side does not trust the other. Retrying does not help.
    NotTrusted(String),
    /// The request was sent: a change may have happened.
    Unknown(String),
}

pub(crate) fn classify_error(error: &hyper_util::client::legacy::Error) -> AttemptError {
    let mut reason = error.to_string();
    let mut source = error.source();
    let (mut canceled, mut trust, mut unknown_ca) = (false, false, false);
    while let Some(cause) = source {
        reason = cause.to_string();
        canceled |= cause.downcast_ref::<hyper::Error>().is_some_and(hyper::Error::is_canceled);
        canceled |= cause.downcast_ref().is_some_and(is_after_graceful_shutdown);
        if let Some(tls) = tls_error(cause) {
            trust |= is_trust_error(tls);
            unknown_ca |= is_unknown_ca(tls);
        }
        source = cause.source();
    }
    if unknown_ca {
        reason = format!("{reason}: name the CA of the cluster with --cacert or STRONGROOM_CACERT");
    }
    if trust {
        AttemptError::NotTrusted(reason)
    } else if error.is_connect() || canceled {
        AttemptError::NotSent(reason)
    } else {
        AttemptError::Unknown(reason)
    }
}

/// Whether the server's GOAWAY frame excluded the request, which guarantees that it was not
/// processed (RFC 9113, section 8.7).
fn is_after_graceful_shutdown(error: &h2::Error) -> bool {
    error.is_go_away() && error.is_remote() && error.reason() == Some(h2::Reason::NO_ERROR)
}

/// Extracts a rustls error, looking inside nested `io::Error`s, which do not expose it through
/// `source()`.
fn tls_error<'a>(cause: &'a (dyn std::error::Error + 'static)) -> Option<&'a rustls::Error> {
    match cause.downcast_ref::<std::io::Error>().and_then(std::io::Error::get_ref) {
        Some(inner) => tls_error(inner),
        None => cause.downcast_ref(),
    }
}

fn is_trust_error(error: &rustls::Error) -> bool {
    matches!(
        error,
        rustls::Error::InvalidCertificate(_)
            | rustls::Error::AlertReceived(_)
            | rustls::Error::NoCertificatesPresented
            | rustls::Error::PeerIncompatible(_)
    )
}

/// Returns whether the certificate comes from an untrusted CA. A CA that was recreated with the
/// same name shows up as a bad signature.
fn is_unknown_ca(error: &rustls::Error) -> bool {
    use rustls::CertificateError::{BadSignature, UnknownIssuer};
    matches!(error, rustls::Error::InvalidCertificate(UnknownIssuer | BadSignature))
}
