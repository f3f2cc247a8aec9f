//! Errors for invalid X.509 names and certificate chains.

/// An invalid subject, alternative name or chain. The messages are shown to callers, and positions
/// start at 1.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum X509Error {
    #[error("{what} has {got} {unit}, at most {max} are allowed")]
    TooLong { what: &'static str, unit: &'static str, got: usize, max: usize },
    #[error("part {0} of the subject is not TYPE=value; a subject looks like CN=name,O=company")]
    NoAttribute(usize),
    #[error(
        "the subject has the unknown type {0:?}; known are CN, O, OU, C, ST, L, DC, emailAddress and serialNumber"
    )]
    UnknownAttribute(String),
    #[error("{attribute} in the subject {rule}")]
    Attribute { attribute: &'static str, rule: &'static str },
    #[error("alternative name {position} {rule}")]
    AlternativeName { position: usize, rule: &'static str },
    #[error("there is no certificate; expected PEM that begins with -----BEGIN CERTIFICATE-----")]
    NoCertificate,
    #[error("PEM block {position} is labelled {label:?}; only certificates are accepted")]
    OtherBlock { position: usize, label: String },
    #[error("PEM block {0} is cut off or is not base64")]
    Pem(usize),
    #[error("certificate {0} is not an X.509 certificate in DER")]
    Certificate(usize),
}
