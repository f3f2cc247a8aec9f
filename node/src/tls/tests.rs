use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use rcgen::{CertificateParams, CustomExtension, KeyPair};
use rustls::sign::SingleCertAndKey;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, RootCertStore, SupportedProtocolVersion};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::*;

#[test]
fn chain_expires_with_its_earliest_certificate() {
    let until = |year: i32| {
        let mut params = CertificateParams::new(["n1".to_owned()]).unwrap();
        params.not_before = rcgen::date_time_ymd(2029, 12, 31);
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().clone()
    };
    assert_eq!(expiry(&[until(2040), until(2030), until(2050)]), Some((1_893_456_000, 86_400)));
    assert_eq!(expiry(&[]), None);
}

/// Pairs a certificate for `owner`'s key with `signer`'s private key, which may not match.
fn client_identity(owner: &KeyPair, signer: &KeyPair, is_unusual: bool) -> CertifiedKey {
    let mut params = CertificateParams::new(["client".to_owned()]).unwrap();
    let mut extension = CustomExtension::from_oid_content(&[2, 999, 1], vec![5, 0]);
    extension.set_criticality(is_unusual);
    params.custom_extensions.push(extension);
    let key = PrivateKeyDer::try_from(signer.serialize_der()).unwrap();
    let chain = vec![params.self_signed(owner).unwrap().der().clone()];
    CertifiedKey::new(chain, aws_lc_rs::sign::any_supported_type(&key).unwrap())
}

fn client(
    server: &ApiCertificate,
    version: &'static SupportedProtocolVersion,
    identity: Option<CertifiedKey>,
) -> TlsConnector {
    let mut roots = RootCertStore::empty();
    roots.add(server.der().into()).unwrap();
    let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let builder = builder.with_protocol_versions(&[version]).unwrap().with_root_certificates(roots);
    TlsConnector::from(Arc::new(match identity {
        Some(identity) => {
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity)))
        }
        None => builder.with_no_client_auth(),
    }))
}

/// Runs a handshake and returns how many client certificates the server received, or `None` if it
/// failed.
async fn received(server: ServerConfig, client: &TlsConnector) -> Option<usize> {
    let (near, far) = tokio::io::duplex(1 << 16);
    let serving = async {
        let mut stream = TlsAcceptor::from(Arc::new(server)).accept(far).await.ok()?;
        stream.write_u8(1).await.ok()?;
        stream.flush().await.ok()?;
        Some(stream.get_ref().1.peer_certificates().unwrap_or_default().len())
    };
    // The client must read in order to receive the session tickets for resumption.
    let calling =
        async { client.connect("n1".try_into().unwrap(), near).await.ok()?.read_u8().await.ok() };
    tokio::join!(serving, calling).0
}

#[tokio::test]
async fn client_certificate_is_optional_but_needs_its_private_key() {
    let server = ApiCertificate::self_signed("n1").unwrap();
    let tls = server.server_config(|| true).unwrap();
    let own = KeyPair::generate().unwrap();
    let other = KeyPair::generate().unwrap();
    for version in [&TLS12, &TLS13] {
        assert_eq!(received(tls(), &client(&server, version, None)).await, Some(0));
        for is_unusual in [false, true] {
            for (signer, expected) in [(&own, Some(1)), (&other, None)] {
                let client =
                    client(&server, version, Some(client_identity(&own, signer, is_unusual)));
                assert_eq!(received(tls(), &client).await, expected, "{version:?} {is_unusual}");
            }
        }
    }
}

#[tokio::test]
async fn session_resumption_does_not_skip_the_certificate_request() {
    let server = ApiCertificate::self_signed("n1").unwrap();
    let key = KeyPair::generate().unwrap();
    for version in [&TLS12, &TLS13] {
        let wants_certificates = AtomicBool::new(false);
        let tls = server.server_config(|| wants_certificates.load(Relaxed)).unwrap();
        let client = client(&server, version, Some(client_identity(&key, &key, false)));
        assert_eq!(received(tls(), &client).await, Some(0));
        wants_certificates.store(true, Relaxed);
        for _ in 0..2 {
            assert_eq!(received(tls(), &client).await, Some(1), "{version:?}");
        }
    }
}

#[test]
fn a_certificate_expires_soon_in_its_last_two_weeks_or_its_last_quarter() {
    const DAY: u64 = 86_400;
    let cases =
        [(15 * DAY, 90 * DAY), (13 * DAY, 90 * DAY), (DAY / 3, DAY), (DAY / 5, DAY), (0, DAY)];
    assert_eq!(
        cases.map(|(left, lifetime)| expires_soon(left, lifetime)),
        [false, true, false, true, true]
    );
}

#[tokio::test]
async fn a_required_client_certificate_must_have_the_name_the_ca_and_a_valid_date() {
    const NAME: &str = "cks.kms.eu-west-1.amazonaws.com";
    let new_ca = || {
        let mut params = CertificateParams::default();
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        rcgen::CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
    };
    let [trusted, other] = [new_ca(), new_ca()];
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, trusted.pem()).unwrap();
    let required = RequiredClient { ca: file.path().into(), names: vec![NAME.into()] };
    let server = ApiCertificate::self_signed("n1").unwrap();
    let tls = aws_server_config(Arc::new(server.clone()), Some(&required)).unwrap();
    for version in [&TLS12, &TLS13] {
        assert_eq!(received(tls.clone(), &client(&server, version, None)).await, None);
        for (ca, name, last_year, expected) in [
            (&trusted, NAME, 2999, Some(1)),
            (&trusted, "cks.kms.us-east-1.amazonaws.com", 2999, None),
            (&trusted, NAME, 2020, None),
            (&other, NAME, 2999, None),
        ] {
            // The alternative name is always the right one, and must not count.
            let mut params = CertificateParams::new([NAME.to_owned()]).unwrap();
            params.distinguished_name.push(rcgen::DnType::CommonName, name);
            params.not_after = rcgen::date_time_ymd(last_year, 1, 1);
            let key = KeyPair::generate().unwrap();
            let pem = params.signed_by(&key, ca).unwrap().pem();
            let identity = certified(&pem, &key.serialize_pem()).unwrap();
            let client = client(&server, version, Some(identity));
            assert_eq!(received(tls.clone(), &client).await, expected, "{name} {last_year}");
        }
    }
}
