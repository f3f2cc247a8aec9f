//! Tests client certificate authentication, at the leader and through followers.

use std::sync::Arc;
use std::time::Duration;

use chaos_tests::issuer::Name::{Common, Dns, Email, Uri};
use chaos_tests::issuer::{Authority, now, sha256};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use wire::{AuthMethod, PutIssuer, SubjectSource};

use crate::e2e::authentication::fixture::{AuthFixture, TestCredential, from_json};
use crate::e2e::support::figure;

const WORKLOAD: &str = "spiffe://corp.test/ns/payments/api";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_certificate_names_its_holder_under_its_own_authority_only() {
    let fixture = AuthFixture::start().await;
    let names = [Uri("urn:app:1"), Dns("app.corp.test"), Email("alice@corp.test"), Common("app")];
    let mut rejected = 0;
    for (issuer, from, principal) in [
        ("uri", SubjectSource::Uri, "service:uri/urn:app:1"),
        ("dns", SubjectSource::Dns, "service:dns/app.corp.test"),
        ("email", SubjectSource::Email, "user:email/alice@corp.test"),
        ("cn", SubjectSource::CommonName, "service:cn/app"),
    ] {
        let root = Authority::new(issuer);
        let second = Authority::new(issuer);
        fixture.put_issuer(issuer, &root.issuer(from)).await;
        let own = root.certificate(&names);
        let caller = fixture.assert_authenticated(&own).await;
        assert_eq!(caller.principal, principal);
        assert_eq!(caller.method, wire::Word::from(AuthMethod::Certificate));
        assert!(!fixture.can_encrypt(&own).await, "{principal} has no role yet");
        fixture.bind_user(principal).await;
        assert!(fixture.can_encrypt(&own).await, "{principal}");
        assert!(fixture.can_encrypt(&root.intermediate("Below").certificate(&names)).await);

        // Certificates are public, so an attacker can append a genuine chain to their own leaf
        // certificate.
        let mut forged_leaf = second.certificate(&names);
        forged_leaf.chain_pem += &(own.chain_pem.clone() + &root.root_pem);
        let mut with_its_root = second.certificate(&names);
        with_its_root.chain_pem += &second.root_pem;
        for (description, certificate) in [
            ("a second CA", second.certificate(&names)),
            ("its intermediate", second.intermediate("Below").certificate(&names)),
            ("a second CA that is sent along", with_its_root),
            ("a second CA, before the true chain", forged_leaf),
            ("no name of the kind", root.certificate(&[])),
        ] {
            fixture.assert_rejected(&format!("{issuer}: {description}"), &certificate).await;
            rejected += 1;
        }
    }
    rejected += spiffe(&fixture).await;
    connections_end_with_their_certificate(&fixture).await;
    figure("certificates, each refused by three nodes in two calls", rejected);
}

async fn spiffe(fixture: &AuthFixture) -> usize {
    let root = Authority::new("Mesh");
    let issuer = PutIssuer {
        trust_domain: Some("corp.test".to_owned()),
        groups: from_json(json!({"patterns": {"spiffe://corp.test/ns/payments/*": "payments"}})),
        ..root.issuer(SubjectSource::Uri)
    };
    fixture.put_issuer("mesh", &issuer).await;
    let by_certificate = r#"permit (principal in Group::"mesh/payments",
        action == Action::"encrypt", resource) when { context.method == "certificate" };"#;
    fixture.put_policy("payments", by_certificate).await;

    let below = root.intermediate("Region").intermediate("Zone");
    let own = below.certificate(&[Uri(WORKLOAD), Dns("api.corp.test")]);
    let caller = fixture.assert_authenticated(&own).await;
    assert_eq!(caller.principal, format!("service:mesh/{WORKLOAD}"));
    assert_eq!(caller.groups, ["group:mesh/payments"]);
    assert!(fixture.can_encrypt(&own).await);
    assert!(
        !fixture.can_encrypt(&below.certificate(&[Uri("spiffe://corp.test/ns/sales/api")])).await
    );

    // An invalid token is rejected even if the connection has a valid client certificate.
    let both = fixture.client(fixture.follower().await, TestCredential::Certificate(&own)).await;
    assert!(both.with_token("sr.nobody.nothing").unwrap().whoami().await.is_err());

    let name = [Uri(WORKLOAD)];
    let mut alone = below.certificate(&name);
    alone.chain_pem = alone.chain_pem.split_inclusive("END CERTIFICATE-----\n").take(1).collect();
    let cases = [
        ("without its intermediates", alone),
        ("another trust domain", below.certificate(&[Uri("spiffe://other.test/ns/payments/api")])),
        ("a longer domain", below.certificate(&[Uri("spiffe://corp.test.other.test/api")])),
        ("another scheme", below.certificate(&[Uri("https://corp.test/ns/payments/api")])),
        ("two URIs", below.certificate(&[Uri(WORKLOAD), Uri("spiffe://corp.test/other")])),
        ("expired", below.certificate_during(&name, now() - 7_200..now() - 3_600)),
        ("not yet valid", below.certificate_during(&name, now() + 3_600..now() + 7_200)),
        ("of a server", below.server_certificate(&name)),
    ];
    for (description, certificate) in &cases {
        fixture.assert_rejected(description, certificate).await;
        let login = json!({"method": "certificate"});
        fixture.assert_login_rejected(description, certificate.into(), &login).await;
    }

    let stolen = root.intermediate("Stolen").certificate(&name);
    fixture.assert_authenticated(&stolen).await;
    let intermediate =
        CertificateDer::pem_slice_iter(stolen.chain_pem.as_bytes()).nth(1).unwrap().unwrap();
    let block_request =
        from_json(json!({"sha256": sha256(intermediate), "until": "2099-01-01T00:00:00Z"}));
    fixture.admin.refuse_credential(&block_request).await.unwrap();
    fixture.assert_rejected("below a refused intermediate", &stolen).await;

    // Replacing the trusted root also takes effect on connections that are already open.
    let open = fixture.client(fixture.follower().await, TestCredential::Certificate(&own)).await;
    open.whoami().await.unwrap();
    let roots_pem = Some(Authority::new("Mesh").root_pem);
    fixture.put_issuer("mesh", &PutIssuer { roots_pem, ..issuer }).await;
    assert_eq!(open.whoami().await.unwrap_err().code(), Some(wire::Code::Unauthenticated));
    cases.len()
}

/// Checks that the node closes a connection when its client certificate expires. The client never
/// closes it, and the idle timeouts are longer than the test.
async fn connections_end_with_their_certificate(fixture: &AuthFixture) {
    let root = Authority::new("Short");
    let name = [Uri(WORKLOAD)];
    fixture.put_issuer("short", &root.issuer(SubjectSource::Uri)).await;
    for (end, status) in [(now() + 8, "HTTP/1.1 200"), (now() - 1, "HTTP/1.1 401")] {
        let certificate = root.certificate_during(&name, now() - 60..end);
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(&fixture.cluster.ca).unwrap()).unwrap();
        let builder = ClientConfig::builder_with_provider(
            rustls::crypto::aws_lc_rs::default_provider().into(),
        )
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots);
        let config = builder.with_client_auth_cert(certificate.chain, certificate.key).unwrap();
        let socket = TcpStream::connect(&fixture.cluster.nodes[0].address).await.unwrap();
        let server = socket.peer_addr().unwrap().ip().into();
        let mut stream =
            TlsConnector::from(Arc::new(config)).connect(server, socket).await.unwrap();
        stream.write_all(b"GET /v1/auth/self HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
        let mut response = Vec::new();
        let read = tokio::time::timeout(Duration::from_secs(40), stream.read_to_end(&mut response));
        // A read error also means that the node has closed the connection.
        let _ = read.await.expect("the node closes");
        let response = String::from_utf8(response).unwrap();
        assert!(response.starts_with(status), "{response}");
    }
}
