//! A certificate authority, and the certificates that it makes.

use std::ops::Range;
use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, SanType, date_time_ymd,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use wire::{IssuerKind, IssuerSubject, PutIssuer, SubjectSource};

use super::template::{blank, now};

/// A root or intermediate certificate authority for tests.
#[derive(Debug)]
pub struct Authority {
    pub root_pem: String,
    issuer: Issuer<'static, KeyPair>,
    /// The chain from this CA up to, but excluding, the root.
    intermediates: Vec<rcgen::Certificate>,
}

/// A subject alternative name or common name to put in a certificate.
#[derive(Clone, Copy, Debug)]
pub enum Name<'a> {
    Uri(&'a str),
    Dns(&'a str),
    Email(&'a str),
    Common(&'a str),
}

/// A certificate with its intermediates and its key.
#[derive(Debug)]
pub struct ClientCertificate {
    pub chain_pem: String,
    pub key_pem: String,
    /// The DER certificate chain, leaf first.
    pub chain: Vec<CertificateDer<'static>>,
    pub key: PrivateKeyDer<'static>,
}

impl Authority {
    /// Creates a root CA with a fresh key. Two CAs with the same name are unrelated.
    pub fn new(name: &str) -> Self {
        let params = authority(name);
        let key = KeyPair::generate().expect("a key");
        let root_pem = params.self_signed(&key).expect("signed").pem();
        Self { root_pem, issuer: Issuer::new(params, key), intermediates: Vec::new() }
    }

    /// Creates an intermediate CA signed by this CA.
    #[must_use]
    pub fn intermediate(&self, name: &str) -> Self {
        let params = authority(name);
        let key = KeyPair::generate().expect("a key");
        let mut intermediates = vec![params.signed_by(&key, &self.issuer).expect("signed")];
        intermediates.extend(self.intermediates.iter().cloned());
        Self { root_pem: self.root_pem.clone(), issuer: Issuer::new(params, key), intermediates }
    }

    /// Returns the API request body that makes the server trust client certificates from this CA,
    /// and take the client's identity from the certificate field `from`.
    pub fn issuer(&self, from: SubjectSource) -> PutIssuer {
        PutIssuer {
            roots_pem: Some(self.root_pem.clone()),
            subject: Some(IssuerSubject { from: Some(from), ..IssuerSubject::default() }),
            ..blank(IssuerKind::Certificate)
        }
    }

    /// Issues a client certificate that is valid from a minute ago until a day from now.
    pub fn certificate(&self, names: &[Name<'_>]) -> ClientCertificate {
        self.certificate_during(names, now() - 60..now() + 86_400)
    }

    /// Issues a client certificate with the given validity period, in Unix seconds.
    pub fn certificate_during(&self, names: &[Name<'_>], valid: Range<u64>) -> ClientCertificate {
        let mut params = named(names);
        let time = |seconds| date_time_ymd(1970, 1, 1) + Duration::from_secs(seconds);
        (params.not_before, params.not_after) = (time(valid.start), time(valid.end));
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(&params)
    }

    /// Issues a server certificate for 127.0.0.1. It is not valid for client authentication.
    pub fn server_certificate(&self, names: &[Name<'_>]) -> ClientCertificate {
        let mut params = named(names);
        params.subject_alt_names.push(SanType::IpAddress([127, 0, 0, 1].into()));
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        self.sign(&params)
    }

    fn sign(&self, params: &CertificateParams) -> ClientCertificate {
        let key = KeyPair::generate().expect("a key");
        let leaf = params.signed_by(&key, &self.issuer).expect("signed");
        let chain = || std::iter::once(&leaf).chain(&self.intermediates);
        ClientCertificate {
            chain_pem: chain().map(rcgen::Certificate::pem).collect(),
            key_pem: key.serialize_pem(),
            chain: chain().map(|certificate| certificate.der().clone()).collect(),
            key: PrivatePkcs8KeyDer::from(key.serialize_der()).into(),
        }
    }
}

fn authority(name: &str) -> CertificateParams {
    let mut params = named(&[Name::Common(name)]);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}

fn named(names: &[Name<'_>]) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::OrganizationName, "Stories");
    let ascii = |name: &str| name.try_into().expect("a name in ASCII");
    for name in names {
        match *name {
            Name::Uri(uri) => params.subject_alt_names.push(SanType::URI(ascii(uri))),
            Name::Dns(host) => params.subject_alt_names.push(SanType::DnsName(ascii(host))),
            Name::Email(mail) => params.subject_alt_names.push(SanType::Rfc822Name(ascii(mail))),
            Name::Common(name) => params.distinguished_name.push(DnType::CommonName, name),
        }
    }
    params
}
