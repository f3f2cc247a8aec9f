//! Compares certificate chain validation with OpenSSL's, on chains that OpenSSL issues.

use std::process::Command;

use der::asn1::{Any, AnyRef};
use der::{Decode, Encode};
use model_types::Time;
use model_types::issuer::{CertificateRules, SubjectSource};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;

use crate::name_constraints::MaskedCertificate;
use crate::{CredentialError, verify_chain};

const ISSUE: &str = r#"
    issue() {
        openssl req -x509 -config /dev/null -newkey ed25519 -nodes -days 36500 -subj /CN=$1 -keyout $1.key -out $1 "${@:2}"
    }
    issue root -addext basicConstraints=CA:TRUE ${1:+-addext "$1"}
    issue middle -CA root -CAkey root.key -addext basicConstraints=CA:TRUE ${2:+-addext "$2"}
    issue leaf -CA middle -CAkey middle.key -addext "$3"
    cat leaf middle root
    openssl verify -CAfile root -untrusted middle leaf >&2"#;

/// Issues a root, an intermediate and a leaf certificate, each with one of the X.509 `extensions`.
/// Returns the chain, leaf first, and whether OpenSSL accepts it.
fn issue(extensions: [&str; 3]) -> (Vec<Vec<u8>>, bool) {
    let folder = tempfile::tempdir().unwrap();
    let output = Command::new("bash")
        .args(["-ec", ISSUE, "-"])
        .args(extensions)
        .current_dir(&folder)
        .output()
        .unwrap();
    let chain: Vec<_> =
        CertificateDer::pem_slice_iter(&output.stdout).map(|it| it.unwrap().to_vec()).collect();
    assert_eq!(chain.len(), 3, "{}", String::from_utf8_lossy(&output.stderr));
    (chain, output.status.success())
}

fn rejection(chain: &[Vec<u8>]) -> Option<CredentialError> {
    let (root, presented) = chain.split_last().unwrap();
    let rules = CertificateRules {
        roots: vec![root.clone()],
        subject_from: SubjectSource::CommonName,
        trust_domain: None,
    };
    verify_chain(presented, &rules, &[].into(), Time(4_000_000_000_000)).err()
}

#[test]
fn uri_and_email_constraints_agree_with_openssl() {
    for (constraints, names, is_valid) in [
        ("permitted;URI:a.example", "URI:spiffe://a.example/api", true),
        ("permitted;URI:b.example,permitted;URI:a.example", "URI:https://A.example:1/", true),
        ("permitted;URI:a.example", "URI:spiffe://b.example/a.example", false),
        ("permitted;URI:a.example", "URI:spiffe://x.a.example/api", false),
        ("permitted;URI:a.example", "URI:spiffe://a.example@b.example/api", false),
        ("permitted;URI:a.example", "URI:spiffe://a.example/a,URI:spiffe://b.example/a", false),
        ("permitted;URI:.a.example", "URI:spiffe://x.a.example/api", true),
        ("permitted;URI:.a.example", "URI:spiffe://a.example/api", false),
        ("excluded;URI:a.example", "URI:spiffe://a.example/api", false),
        ("excluded;URI:a.example", "URI:spiffe://b.example/api", true),
        ("excluded;URI:a.example", "URI:urn:a", false),
        (
            "permitted;URI:a.example,permitted;DNS:a.example",
            "URI:spiffe://a.example/a,DNS:b.example",
            false,
        ),
        ("permitted;email:a.example", "email:ann@A.example,URI:urn:a", true),
        ("permitted;email:a.example", "email:ann@ba.example", false),
        ("permitted;email:.example,excluded;email:ann@a.example", "email:ann@a.example", false),
        ("permitted;email:.example,excluded;email:ann@a.example", "email:bob@a.example", true),
    ] {
        let ca = &*format!("nameConstraints=critical,{constraints}");
        let leaf = &*format!("subjectAltName={names}");
        for extensions in [[ca, "", leaf], ["", ca, leaf]] {
            let (chain, openssl_accepts) = issue(extensions);
            assert_eq!(openssl_accepts, is_valid, "{extensions:?}");
            assert_eq!(
                rejection(&chain),
                (!is_valid).then_some(CredentialError::NameConstraint),
                "{extensions:?}"
            );
        }
    }
}

#[test]
fn a_client_cannot_remove_a_constraint_by_masking_it() {
    let (mut chain, _) = issue([
        "",
        "nameConstraints=permitted;URI:a.example",
        "subjectAltName=URI:spiffe://b.example/a",
    ]);
    chain.insert(1, MaskedCertificate::new(&chain[1]).masked);
    assert_ne!(chain[1], chain[2]);
    for _ in 0..2 {
        assert!(rejection(&chain).is_some());
        chain.swap(1, 2);
    }
}

#[test]
fn unsupported_features_are_named() {
    let (mut chain, _) = issue(["", "inhibitAnyPolicy=critical,0", "extendedKeyUsage=clientAuth"]);
    assert_eq!(rejection(&chain), Some(CredentialError::CriticalExtension));

    // Build an X.509 v1 certificate by removing the version field, because OpenSSL 3.2 and later no
    // longer issue them by default.
    let mut parts = Vec::<Any>::from_der(&chain[0]).unwrap();
    let fields: Vec<AnyRef<'_>> = parts[0].decode_as().unwrap();
    parts[0] = Any::encode_from(&fields[1..].to_vec()).unwrap();
    chain[0] = parts.to_der().unwrap();
    assert_eq!(rejection(&chain), Some(CredentialError::Version1));
}
