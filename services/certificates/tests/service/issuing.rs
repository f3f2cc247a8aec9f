//! Tests of CAs: what a profile allows, who may request, and how long revocations are kept.

use std::net::IpAddr;

use crypto::x509::{CertificateFacts, Chain, RequestedName};
use gateway::{CertificateOrder, requests};
use model::Records;
use model_types::{CertificateUsage, Namespace, Serial, Span, TokenRole};
use pipeline::{Error, RequestTarget};
use rcgen::{
    CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, KeyPair, SanType,
};
use service_fixture::{Caller, TestNode, for_each_seed, name};
use values::certificates::{
    CreateAcmeBinding, CreateCa, IssuedCertificate, PutProfile, RevokeIssued,
};

const HOUR: u64 = 3_600_000;

pub(crate) fn rules(requester: &Caller<'_>) -> PutProfile {
    PutProfile {
        requesters: vec![requester.principal.clone()],
        dns_names: vec!["*.shop.example".into(), "**.lab.example".into()],
        ip_ranges: vec!["10.0.0.0/8".into()],
        uris: vec!["spiffe://prod/shop/*".into()],
        wildcards: false,
        usages: vec![CertificateUsage::Server],
        max_ttl: values::Span(HOUR),
    }
}

pub(crate) fn put(caller: &Caller<'_>, new: PutProfile) -> Result<(), Error> {
    caller
        .send(&requests::PutProfile {
            ca: name("a"),
            profile: name("web"),
            new,
            subject: values::certificates::ProfileSubject::default(),
        })
        .map(drop)
}

pub(crate) fn create_ca(node: &TestNode) -> Caller<'_> {
    let root = node.root();
    let new = CreateCa { name: "a".into(), subject: "CN=A".into(), ..CreateCa::default() };
    root.send(&requests::CreateCa { new, link: None }).unwrap();
    put(&root, rules(&root)).unwrap();
    root
}

/// The request also asks for a CA's rights and for usages that no profile gives.
pub(crate) fn csr(common_name: Option<&str>, names: Vec<SanType>) -> String {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::OrganizationName, "Bank");
    if let Some(common_name) = common_name {
        params.distinguished_name.push(DnType::CommonName, common_name);
    }
    params.subject_alt_names = names;
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::CodeSigning, ExtendedKeyUsagePurpose::ClientAuth];
    params.custom_extensions =
        vec![rcgen::CustomExtension::from_oid_content(&[2, 5, 29, 19], vec![0x30, 3, 1, 1, 0xff])];
    params.serialize_request(&KeyPair::generate().unwrap()).unwrap().pem().unwrap()
}

pub(crate) fn sign(
    caller: &Caller<'_>,
    csr: String,
    ttl: Option<Span>,
) -> Result<IssuedCertificate, Error> {
    let order = CertificateOrder::from_request(csr, ttl);
    caller.send(&requests::IssueCertificate { ca: name("a"), profile: name("web"), order })
}

pub(crate) fn sign_one(caller: &Caller<'_>) -> Result<IssuedCertificate, Error> {
    sign(caller, csr(Some("www.shop.example"), Vec::new()), None)
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

/// Says what `rules` allow without using the product's patterns.
fn is_inside(name: &RequestedName, wildcards: bool) -> bool {
    let is_label = |label: &str| {
        !label.is_empty()
            && label.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
    };
    match name {
        RequestedName::Dns(name) | RequestedName::Common(name) => {
            let name = name
                .strip_prefix("*.")
                .filter(|_| wildcards)
                .map_or(name.clone(), |rest| format!("x.{rest}"));
            name.strip_suffix(".shop.example").is_some_and(is_label)
                || name
                    .strip_suffix(".lab.example")
                    .is_some_and(|rest| rest.split('.').all(is_label))
        }
        RequestedName::Ip(address) => {
            matches!(address, IpAddr::V4(address) if address.octets()[0] == 10)
        }
        RequestedName::Uri(uri) => uri
            .strip_prefix("spiffe://prod/shop/")
            .is_some_and(|rest| is_label(&rest.to_lowercase())),
        RequestedName::Email(_) | RequestedName::Other => false,
    }
}

#[test]
fn no_request_obtains_more_than_its_profile_allows() {
    const STARTS: [&str; 20] = [
        "www",
        "www",
        "www",
        "API",
        "a-1",
        "xn--bcher-kva",
        "a.b",
        "*",
        "*",
        "**",
        "*.a",
        "a.*",
        "w*",
        "",
        ".",
        "bücher",
        "\u{212a}",
        "evil.example\0",
        "evil.example,a",
        "a_b",
    ];
    const ENDS: [&str; 12] = [
        ".shop.example",
        ".shop.example",
        ".SHOP.Example",
        ".shop.example.",
        ".lab.example",
        ".lab.example",
        ".shop.example..",
        "shop.example",
        ".shop.example.evil",
        ".example",
        ".\u{17f}hop.example",
        "\u{3002}shop.example",
    ];
    const ADDRESSES: [&str; 7] = [
        "10.0.0.1",
        "::ffff:10.0.0.1",
        "11.0.0.1",
        "::ffff:11.0.0.1",
        "::10.0.0.1",
        "a00::1",
        "10.9.9.9",
    ];
    const URIS: [&str; 8] = [
        "spiffe://prod/shop/web",
        "SPIFFE://PROD/shop/Web",
        "spiffe://prod/shop/..",
        "spiffe://prod/shop/%2e%2e",
        "spiffe://prod/shop/a/b",
        "spiffe://prod@evil/shop/a",
        "spiffe://prod/shop/*",
        "spiffe://prod/shop/a?b",
    ];
    let node = TestNode::start();
    let root = create_ca(&node);
    let counts = std::cell::Cell::new((0, 0));
    for_each_seed(20, &|random| {
        let wildcards = random.one_in(2);
        put(&root, PutProfile { wildcards, ..rules(&root) }).unwrap();
        for _ in 0..40 {
            let mut host = || format!("{}{}", random.pick(&STARTS), random.pick(&ENDS));
            let first = host();
            let second = host();
            let common_name = match random.below(8) {
                0 => Some(*random.pick(&ADDRESSES)),
                1..4 => Some(&*first),
                _ => None,
            };
            let alternative = match random.below(8) {
                0 => Some(SanType::IpAddress(random.pick(&ADDRESSES).parse().unwrap())),
                1 => Some(SanType::URI((*random.pick(&URIS)).try_into().unwrap())),
                2 => Some(SanType::Rfc822Name("a@www.shop.example".try_into().unwrap())),
                3 => None,
                _ => second.try_into().ok().map(SanType::DnsName),
            };
            let ttl = *random.pick(&[
                None,
                None,
                Some(Span(HOUR)),
                Some(Span(60_000)),
                Some(Span(HOUR + 1_000)),
                Some(Span(u64::MAX)),
            ]);
            let (issued, denied) = counts.get();
            let certificate =
                match sign(&root, csr(common_name, alternative.into_iter().collect()), ttl) {
                    Ok(certificate) => certificate,
                    Err(error) => {
                        assert!(
                            matches!(error, Error::ForbiddenBySetting(_) | Error::Invalid(_)),
                            "{error}"
                        );
                        counts.set((issued, denied + 1));
                        continue;
                    }
                };
            counts.set((issued + 1, denied));
            let Chain { der, subject, .. } = Chain::parse_pem(&certificate.certificate).unwrap();
            let (facts, _) = CertificateFacts::parse(&der).unwrap();
            assert!(
                !facts.names.is_empty()
                    && facts.names.iter().all(|name| is_inside(name, wildcards)),
                "{facts:?}"
            );
            if !subject.is_empty() {
                let text = subject.strip_prefix("CN=").unwrap();
                let name = text.parse().map_or(RequestedName::Dns(text.into()), RequestedName::Ip);
                assert!(facts.names.contains(&name), "{subject}");
            }
            assert!(!facts.is_ca && facts.validity.end * 1_000 <= node.now().0 + HOUR, "{facts:?}");
            let usages: Vec<_> = (0..10)
                .filter(|last| contains(&der, &[6, 8, 0x2b, 6, 1, 5, 5, 7, 3, *last]))
                .collect();
            assert_eq!(usages, [1]);
        }
    });
    let (issued, denied) = counts.get();
    assert!(issued > 20 && denied > 20, "{issued} issued and {denied} denied");
}

#[test]
fn only_the_profile_grants_issuing_and_policies_can_still_forbid_it() {
    let node = TestNode::start();
    let root = create_ca(&node);
    let requester = root.create_token(&[]).unwrap();
    assert_eq!(sign_one(&requester), Err(Error::Forbidden));
    put(&root, rules(&requester)).unwrap();
    sign_one(&requester).unwrap();
    root.put_policy(
        RequestTarget::Namespace,
        "all",
        r#"permit(principal, action in Action::"use_keys", resource);"#,
    )
    .unwrap();
    assert!(sign_one(&root).unwrap_err().is_denial());
    for action in ["action == Action::\"sign_certificate\"", "action in Action::\"any_sign\""] {
        root.put_policy(
            RequestTarget::Namespace,
            "no",
            &format!("forbid(principal, {action}, resource);"),
        )
        .unwrap();
        assert!(sign_one(&requester).unwrap_err().is_denial(), "{action}");
    }
}

#[test]
fn an_admin_cannot_give_themselves_certificates() {
    let node = TestNode::start();
    let root = create_ca(&node);
    let admin = root.create_token(&[TokenRole::Admin]).unwrap();
    let other = root.create_token(&[]).unwrap();
    for own in [&admin, &admin.create_token(&[]).unwrap()] {
        assert!(matches!(put(&admin, rules(own)), Err(Error::AboveCeiling(_))));
    }
    put(&admin, rules(&other)).unwrap();
    let bind = |caller: &Caller<'_>, host: &str| {
        let new = CreateAcmeBinding { name: "b".into(), dns_names: vec![host.into()] };
        caller
            .send(&requests::CreateAcmeBinding { ca: name("a"), profile: name("web"), new })
            .map(drop)
    };
    assert!(matches!(bind(&admin, "a.shop.example"), Err(Error::AboveCeiling(_))));
    assert!(bind(&root, "**.shop.example").unwrap_err().is_denial());
    bind(&root, "*.shop.example").unwrap();
}

#[test]
fn a_revocation_stays_until_one_list_after_its_expiry() {
    let node = TestNode::start();
    let root = create_ca(&node);
    node.start_revocation_lists();
    let revoke = || {
        let serial = sign_one(&root).unwrap().serial;
        let revocation = RevokeIssued { serial: Some(serial.clone()), ..RevokeIssued::default() };
        root.send(&requests::RevokeIssued { ca: name("a"), revocation }).unwrap();
        Serial::parse(&serial).unwrap()
    };
    let is_listed = |serial: Serial| {
        let list = node.block_on(node.certificates().revocation_list(
            &Namespace::default(),
            &name("a"),
            None,
        ));
        contains(&list.unwrap(), serial.as_bytes())
    };
    let first = revoke();
    assert!(is_listed(first));
    node.advance(Span(2 * HOUR));
    let second = revoke();
    assert!(is_listed(second) && is_listed(first));
    let third = revoke();
    assert!(is_listed(third) && is_listed(second) && !is_listed(first));
}

#[test]
fn issuing_adds_only_audit_records() {
    let node = TestNode::start();
    let root = create_ca(&node);
    let count_records = || {
        node.advance(Span(HOUR));
        // Tables 38 to 40 describe the audit log, and 10 and 12 the clock's latest update.
        let tables = (1..=u8::MAX).filter(|table| ![10, 12, 38, 39, 40].contains(table));
        node.pipeline().local.read(|view| {
            tables
                .map(|table| view.scan(&[table], None, usize::MAX).unwrap().len())
                .collect::<Vec<_>>()
        })
    };
    sign_one(&root).unwrap();
    let before = count_records();
    let issued: Vec<_> = (0..50).map(|_| sign_one(&root).unwrap()).collect();
    assert_eq!(count_records(), before);
    let entries = root.audit_entries();
    for IssuedCertificate { certificate, serial, not_after, .. } in issued {
        let entry =
            entries.iter().find(|entry| entry.details.get("serial") == Some(&serial)).unwrap();
        let hash = hex::encode(crypto::sha256(&Chain::parse_pem(&certificate).unwrap().der));
        let logged = ["names", "not_after", "sha256"].map(|detail| entry.details[detail].clone());
        assert_eq!(logged, ["www.shop.example".into(), not_after.to_string(), hash]);
    }
}
