//! Checks that a certificate authority from an earlier release still issues certificates, and keeps
//! its revocations.

use rustls::RootCertStore;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;
use serde::Deserialize;
use serde_json::json;

use crate::e2e::support::callers::{TestCaller, text};

#[derive(Debug, Deserialize)]
pub(super) struct CaProbe {
    /// The root certificate, in PEM.
    root: String,
    /// A request that `token` may send to the path `sign`.
    csr: String,
    token: String,
    sign: String,
    /// The path of a CRL that must list the serial number `revoked`.
    crl: String,
    revoked: String,
}

impl CaProbe {
    pub(super) async fn assert_holds(&self, caller: &TestCaller) {
        let client = caller.client.with_token(&self.token).expect("a token");
        let requester = TestCaller { client, principal: String::new() };
        let call = format!("POST {}", self.sign);
        let issued = requester.send(&call, json!({"csr": self.csr})).await.ok();
        self.assert_trusted(text(&issued["certificate"]), text(&issued["chain"]));
        assert_revoked(caller, &self.crl, &self.revoked).await;
    }

    fn assert_trusted(&self, certificate: &str, chain: &str) {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(parse_pem(&self.root));
        let certificate = parse_pem(certificate).remove(0);
        verify_server_cert_signed_by_trust_anchor(
            &ParsedCertificate::try_from(&certificate).expect("a certificate"),
            &roots,
            &parse_pem(chain),
            UnixTime::now(),
            default_provider().signature_verification_algorithms.all,
        )
        .expect("the new certificate chains to the released root");
    }
}

/// Asserts that the CRL at `path` lists a serial number, given in hexadecimal.
pub(crate) async fn assert_revoked(caller: &TestCaller, path: &str, serial: &str) {
    let fetched = caller.call(&format!("GET {path}")).await;
    fetched.assert_code("ok");
    let (_, list) = x509_parser::parse_x509_crl(&fetched.response.body).expect("a CRL in DER");
    let is_listed =
        list.iter_revoked_certificates().any(|entry| hex::encode(entry.raw_serial()) == serial);
    assert!(is_listed, "{path} does not list {serial}");
}

fn parse_pem(pem: &str) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>().expect("valid PEM")
}
