//! Profiles for people, and intermediates whose key is elsewhere. One root never has both.

use crypto::x509::{CertificateFacts, Chain};
use gateway::requests;
use model_types::{CertificateUsage, Minting};
use pipeline::{Error, RequestTarget};
use rcgen::SanType;
use service_fixture::{Caller, Options, Outcome, TestNode, name};
use values::certificates::{
    CreateCa, IssuedCertificate, ProfileSubject, PutProfile, RollOverCa, SetCaCertificate,
    SignIntermediate,
};

use crate::issuing::{create_ca, csr, rules, sign};

fn put_people(root: &Caller<'_>, ca: &str) -> Result<(), Error> {
    let subject = ProfileSubject {
        common_names: vec!["*".into(), "system:node:a".into()],
        emails: vec!["*@shop.example".into()],
        organizations: vec!["developers".into()],
        organizational_units: vec!["shop".into()],
    };
    let new = PutProfile { usages: vec![CertificateUsage::Client], ..rules(root) };
    root.send(&requests::PutProfile { ca: name(ca), profile: name("web"), new, subject }).map(drop)
}

fn sign_intermediate(root: &Caller<'_>) -> Result<IssuedCertificate, Error> {
    let new = SignIntermediate {
        csr: csr(Some("Mesh"), Vec::new()),
        uri_domains: vec!["mesh.example".into()],
        ..SignIntermediate::default()
    };
    Ok(root.send(&requests::SignIntermediate { ca: name("a"), new })?.value)
}

/// Starts a node on which an admin may give themselves `export_key`.
fn start() -> TestNode {
    TestNode::start_with(Options { minting: Minting::Open, ..Options::default() })
}

fn permit_export(root: &Caller<'_>) {
    let text = r#"permit(principal, action == Action::"export_key", resource);"#;
    root.put_policy(RequestTarget::Namespace, "export", text).unwrap();
}

fn facts(issued: &IssuedCertificate) -> CertificateFacts {
    CertificateFacts::parse(&Chain::parse_pem(&issued.certificate).unwrap().der).unwrap().0
}

#[test]
fn the_profile_chooses_the_groups_and_lists_each_system_name() {
    let node = TestNode::start();
    let root = create_ca(&node);
    put_people(&root, "a").unwrap();
    // Each request asks for the organization `Bank`.
    for common_name in ["Ann Lee", "system:node:a"] {
        let issued = sign(&root, csr(Some(common_name), Vec::new()), None).unwrap();
        assert_eq!(facts(&issued).subject_text(), format!("CN={common_name},OU=shop,O=developers"));
    }
    let email = |address: &str| vec![SanType::Rfc822Name(address.try_into().unwrap())];
    sign(&root, csr(Some("Ann"), email("ann@shop.example")), None).unwrap();
    for request in [
        csr(Some("system:admin"), Vec::new()),
        csr(Some("system:node:b"), Vec::new()),
        csr(Some("Ann"), email("ann@evil.example")),
    ] {
        assert!(sign(&root, request, None).unwrap_err().is_denial());
    }
}

#[test]
fn an_external_intermediate_is_constrained_and_needs_the_permission_to_export() {
    let node = start();
    let root = create_ca(&node);
    assert!(sign_intermediate(&root).unwrap_err().is_denial());
    permit_export(&root);
    let intermediate = facts(&sign_intermediate(&root).unwrap());
    assert_eq!((intermediate.is_ca, intermediate.path_length), (true, Some(0)));
    let limits = intermediate.limits.entries();
    for expected in [
        "permits uri:mesh.example",
        "excludes dns:invalid",
        "excludes email:invalid",
        "excludes ip:0.0.0.0/0",
        "excludes ip:::/0",
    ] {
        assert!(limits.iter().any(|limit| limit == expected), "{limits:?}");
    }
}

#[test]
fn policies_see_the_version_that_signs_an_external_intermediate() {
    let node = start();
    let root = create_ca(&node);
    permit_export(&root);
    for group in ["any_sign", "export_keys"] {
        for (clause, expected) in [("when", "forbidden"), ("unless", "ok")] {
            let text = format!(
                r#"forbid(principal, action in Action::"{group}", resource) {clause} {{ context.version == 1 }};"#
            );
            root.put_policy(RequestTarget::Namespace, "no", &text).unwrap();
            assert_eq!(sign_intermediate(&root).code(), expected, "{text}");
        }
    }
}

#[test]
fn an_external_intermediate_cannot_have_another_spelling_of_its_roots_subject() {
    let node = start();
    let root = node.root();
    let subject = "CN=My Root,O=Bank".into();
    let new = CreateCa { name: "a".into(), subject, ..CreateCa::default() };
    root.send(&requests::CreateCa { new, link: None }).unwrap();
    permit_export(&root);
    for common_name in ["my root", "My  Root", " My Root "] {
        let new = SignIntermediate {
            csr: csr(Some(common_name), Vec::new()),
            dns_domains: vec!["mesh.example".into()],
            ..SignIntermediate::default()
        };
        let signed = root.send(&requests::SignIntermediate { ca: name("a"), new }).map(drop);
        assert!(signed.unwrap_err().to_string().contains("under the same root"));
    }
}

#[test]
fn no_rollover_or_intermediate_gives_a_root_both_kinds() {
    for starts_with_profile in [false, true] {
        let node = start();
        let root = create_ca(&node);
        permit_export(&root);
        let parent = Some("a".into());
        let new =
            CreateCa { name: "b".into(), subject: "CN=B".into(), parent, ..CreateCa::default() };
        root.send(&requests::CreateCa { new, link: None }).unwrap();
        let mut steps: [&dyn Fn() -> Result<(), Error>; 2] =
            [&|| sign_intermediate(&root).map(drop), &|| put_people(&root, "b")];
        steps.rotate_left(starts_with_profile.into());
        steps[0]().unwrap();
        steps[1]().assert_code("wrong_state");
        let options = RollOverCa { ttl: None };
        root.send(&requests::RollOverCa {
            ca: name("a"),
            options,
            keeps_subject: false,
            link: None,
        })
        .unwrap();
        steps[1]().assert_code("wrong_state");
        steps[0]().unwrap();
    }
}

#[test]
fn a_chain_without_its_root_does_not_count_as_another_root() {
    let node = start();
    let root = create_ca(&node);
    permit_export(&root);
    for (ca, parent) in [("b", Some("a".to_owned())), ("c", None)] {
        let external = parent.is_none();
        let subject = format!("CN={ca}");
        let new = CreateCa { name: ca.into(), subject, parent, external, ..CreateCa::default() };
        root.send(&requests::CreateCa { new, link: None }).unwrap();
    }
    let new = SignIntermediate {
        csr: root.send(&requests::ShowCaCsr { ca: name("c") }).unwrap().value.csr,
        dns_domains: vec!["shop.example".into()],
        ..SignIntermediate::default()
    };
    let issued = root.send(&requests::SignIntermediate { ca: name("b"), new }).unwrap().value;
    let new = SetCaCertificate { certificate: issued.certificate, chain: String::new() };
    root.send(&requests::SetCaCertificate { ca: name("c"), new }).unwrap();
    put_people(&root, "c").assert_code("wrong_state");
}

#[test]
fn storing_the_certificate_of_a_newer_key_is_a_rotation() {
    let node = start();
    let root = create_ca(&node);
    permit_export(&root);
    let new = CreateCa {
        name: "c".into(),
        subject: "CN=c".into(),
        external: true,
        ..CreateCa::default()
    };
    root.send(&requests::CreateCa { new, link: None }).unwrap();
    let certify_newest_key = || {
        let new = SignIntermediate {
            csr: root.send(&requests::ShowCaCsr { ca: name("c") }).unwrap().value.csr,
            dns_domains: vec!["shop.example".into()],
            ..SignIntermediate::default()
        };
        root.send(&requests::SignIntermediate { ca: name("a"), new }).unwrap().value
    };
    let first = certify_newest_key();
    let options = RollOverCa { ttl: None };
    root.send(&requests::RollOverCa { ca: name("c"), options, keeps_subject: false, link: None })
        .unwrap();
    let second = certify_newest_key();
    let text = r#"forbid(principal, action in Action::"any_rotate", resource);"#;
    root.put_policy(RequestTarget::Namespace, "no", text).unwrap();
    let store = |issued: IssuedCertificate| {
        let new = SetCaCertificate { certificate: issued.certificate, chain: issued.chain };
        root.send(&requests::SetCaCertificate { ca: name("c"), new }).code()
    };
    assert_eq!([first, second].map(store), ["ok", "forbidden"]);
}
