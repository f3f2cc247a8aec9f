use der::asn1::AnyRef;
use der::{Decode, Encode, Length};
use model_types::Time;
use model_types::issuer::{CertificateRules, GroupPatterns, SubjectSource};
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::KeyUsagePurpose::{CrlSign, DigitalSignature, KeyCertSign, KeyEncipherment};
use rcgen::{
    BasicConstraints, CertificateParams, CustomExtension, DistinguishedName, DnType,
    GeneralSubtree, IsCa, Issuer, KeyPair, NameConstraints, SanType, SignatureAlgorithm,
    date_time_ymd,
};

use crate::{
    CredentialError, Identity, IssuerConfigError, check_root, malleated_certificate, verify_chain,
};

const ID: &str = "spiffe://prod.example/ns/pay/sa/api";
const P256: &SignatureAlgorithm = &rcgen::PKCS_ECDSA_P256_SHA256;

type Change = fn(&mut CertificateParams);
const AS_IS: Change = |_| {};

fn year(year: i32) -> Time {
    Time(u64::try_from(date_time_ymd(year, 1, 1).unix_timestamp()).unwrap() * 1000)
}

fn params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    (params.not_before, params.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(2040, 1, 1));
    params
}

fn uri(text: &str) -> SanType {
    SanType::URI(text.try_into().unwrap())
}

fn dns(text: &str) -> SanType {
    SanType::DnsName(text.try_into().unwrap())
}

struct Authority {
    der: Vec<u8>,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    fn new(name: &str, key: KeyPair, above: Option<&Self>, change: Change) -> Self {
        let mut params = params(name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        change(&mut params);
        let generated = match above {
            Some(above) => params.signed_by(&key, &above.issuer),
            None => params.self_signed(&key),
        };
        Self { der: generated.unwrap().der().to_vec(), issuer: Issuer::new(params, key) }
    }

    fn root(algorithm: &'static SignatureAlgorithm, change: Change) -> Self {
        Self::new("root", KeyPair::generate_for(algorithm).unwrap(), None, change)
    }

    fn below(&self, name: &str, change: Change) -> Self {
        Self::new(name, KeyPair::generate().unwrap(), Some(self), change)
    }

    fn leaf(&self, change: impl FnOnce(&mut CertificateParams)) -> Vec<u8> {
        let mut params = params("api");
        params.subject_alt_names = vec![uri(ID)];
        params.extended_key_usages = vec![ClientAuth];
        change(&mut params);
        params.signed_by(&KeyPair::generate().unwrap(), &self.issuer).unwrap().der().to_vec()
    }

    fn rules(&self) -> CertificateRules {
        let roots = vec![self.der.clone()];
        CertificateRules { roots, subject_from: SubjectSource::Uri, trust_domain: None }
    }
}

fn verify(chain: &[Vec<u8>], rules: &CertificateRules) -> Result<Identity, CredentialError> {
    let patterns = [("*/ns/pay/*", "pay"), ("*,O=Acme", "acme")];
    let patterns = GroupPatterns::from(patterns.map(|(from, to)| (from.into(), to.into())));
    verify_chain(chain, rules, &patterns, year(2030))
}

#[test]
fn an_identity_lasts_as_long_as_its_whole_path() {
    let ends: Change = |it| it.not_after = date_time_ymd(2031, 1, 1);
    let begins: Change = |it| it.not_before = date_time_ymd(2025, 1, 1);
    for (first, second) in [(ends, begins), (begins, ends)] {
        let root = Authority::root(P256, first);
        let middle = root.below("middle", second);
        let chain = [middle.leaf(AS_IS), middle.der, root.der.clone()];
        let expected = Identity {
            lacks_groups_claim: false,
            subject: ID.into(),
            groups: vec!["pay".into()],
            mfa: false,
            issued_at: year(2020),
            valid_from: year(2025),
            valid_until: year(2031),
            session_until: year(2031),
        };
        assert_eq!(verify(&chain, &root.rules()), Ok(expected));
        let accepted = [year(2025).0 - 1, year(2025).0, year(2031).0 - 1, year(2031).0]
            .map(|now| verify_chain(&chain, &root.rules(), &[].into(), Time(now)).is_ok());
        assert_eq!(accepted, [false, true, true, false]);
    }
}

#[test]
fn a_renewed_root_outlasts_the_old_one() {
    let old = Authority::root(P256, |it| it.not_after = date_time_ymd(2031, 1, 1));
    let key = KeyPair::from_pem(&old.issuer.key().serialize_pem()).unwrap();
    let mut rules = old.rules();
    rules.roots.push(Authority::new("root", key, None, AS_IS).der);
    assert_eq!(verify(&[old.leaf(AS_IS)], &rules).unwrap().valid_until, year(2040));
}

#[test]
fn a_leaf_must_be_current_and_meant_for_a_client() {
    let root = Authority::root(P256, AS_IS);
    let rules = CertificateRules { trust_domain: Some("prod.example".into()), ..root.rules() };
    let rows: [(Change, _); 11] = [
        (|it| it.extended_key_usages.clear(), None),
        (|it| it.key_usages = vec![DigitalSignature, KeyEncipherment], None),
        (|it| it.extended_key_usages = vec![ServerAuth], Some(CredentialError::Usage)),
        (|it| it.key_usages = vec![KeyEncipherment], Some(CredentialError::Usage)),
        (|it| it.key_usages = vec![DigitalSignature, KeyCertSign], Some(CredentialError::Usage)),
        (|it| it.key_usages = vec![DigitalSignature, CrlSign], Some(CredentialError::Usage)),
        (|it| it.is_ca = IsCa::Ca(BasicConstraints::Unconstrained), Some(CredentialError::Usage)),
        (|it| it.not_after = date_time_ymd(2029, 1, 1), Some(CredentialError::Expired)),
        (|it| it.not_after = date_time_ymd(2030, 1, 1), Some(CredentialError::Expired)),
        (|it| it.not_before = date_time_ymd(2031, 1, 1), Some(CredentialError::NotYetValid)),
        (
            |it| {
                it.custom_extensions
                    .push(CustomExtension::from_oid_content(&[1, 2, 3], vec![5, 0]));
                it.custom_extensions[0].set_criticality(true);
            },
            Some(CredentialError::CriticalExtension),
        ),
    ];
    for (row, (change, expected_error)) in rows.into_iter().enumerate() {
        assert_eq!(verify(&[root.leaf(change)], &rules).err(), expected_error, "row {row}");
    }
}

#[test]
fn each_authority_on_the_path_must_be_allowed_to_sign() {
    let last: Change = |it| it.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    let elsewhere: Change = |it| {
        let permitted_subtrees = vec![GeneralSubtree::DnsName("other.example".into())];
        it.name_constraints =
            Some(NameConstraints { permitted_subtrees, excluded_subtrees: vec![] });
    };
    let expired: Change = |it| it.not_after = date_time_ymd(2029, 1, 1);
    let rows: [(Change, Change, _); 8] = [
        (AS_IS, last, None),
        (last, AS_IS, Some(CredentialError::Chain)),
        (AS_IS, |it| it.is_ca = IsCa::ExplicitNoCa, Some(CredentialError::Chain)),
        (AS_IS, |it| it.key_usages = vec![DigitalSignature], Some(CredentialError::Chain)),
        (AS_IS, elsewhere, Some(CredentialError::NameConstraint)),
        (elsewhere, AS_IS, Some(CredentialError::NameConstraint)),
        (AS_IS, expired, Some(CredentialError::Expired)),
        (expired, AS_IS, Some(CredentialError::Chain)),
    ];
    for (row, (first, second, expected_error)) in rows.into_iter().enumerate() {
        let root = Authority::root(P256, first);
        let middle = root.below("middle", second);
        let chain = [middle.leaf(|it| it.subject_alt_names.push(dns("api.example"))), middle.der];
        assert_eq!(verify(&chain, &root.rules()).err(), expected_error, "row {row}");
    }
}

#[test]
fn another_ca_with_the_same_name_is_untrusted() {
    let ours = Authority::root(P256, AS_IS);
    let other = Authority::root(P256, AS_IS);
    let middle = ours.below("middle", AS_IS);
    for chain in [
        vec![other.leaf(AS_IS)],
        vec![other.leaf(AS_IS), other.der.clone()],
        vec![other.leaf(AS_IS), ours.leaf(AS_IS)],
        vec![other.below("middle", AS_IS).leaf(AS_IS), middle.der.clone()],
        vec![middle.leaf(AS_IS)],
    ] {
        assert_eq!(verify(&chain, &ours.rules()), Err(CredentialError::Chain));
    }
    assert_eq!(verify(std::slice::from_ref(&ours.der), &ours.rules()), Err(CredentialError::Usage));
}

#[test]
fn chain_size_is_limited() {
    let root = Authority::root(P256, AS_IS);
    let leaf = root.leaf(AS_IS);
    let filled = |bytes: usize| vec![leaf.clone(), vec![0; bytes - leaf.len()]];
    for chain in [vec![leaf.clone(); 4], filled(16_384)] {
        assert!(verify(&chain, &root.rules()).is_ok());
    }
    for chain in [vec![], vec![leaf.clone(); 5], filled(16_385)] {
        assert_eq!(verify(&chain, &root.rules()), Err(CredentialError::ChainSize));
    }
    assert_eq!(verify(&[vec![]], &root.rules()), Err(CredentialError::Malformed));
}

#[test]
fn the_subject_is_the_only_name_of_its_kind() {
    use SubjectSource::{CommonName, Dns, Email, Uri};
    let root = Authority::root(P256, AS_IS);
    let email = |text: &str| SanType::Rfc822Name(text.try_into().unwrap());
    let each = || vec![uri(ID), dns("API.Example"), email("Al@x.example")];
    for (subject_from, names, expected) in [
        (Uri, each(), Some(ID)),
        (Dns, each(), Some("api.example")),
        (Email, each(), Some("Al@x.example")),
        (CommonName, each(), Some("api")),
        (Uri, vec![], None),
        (Uri, vec![uri(ID), uri("urn:b")], None),
        (Uri, vec![uri("urn:a\0b")], None),
        (Uri, vec![uri(&"a".repeat(256))], None),
        (Dns, vec![uri(ID)], None),
        (Dns, vec![dns("a.example"), dns("b.example")], None),
        (Dns, vec![dns("*.example")], None),
        (Dns, vec![dns("a.example.")], None),
        (Email, vec![email("a@x.example"), email("b@x.example")], None),
    ] {
        let leaf = root.leaf(|it| it.subject_alt_names.clone_from(&names));
        let result = verify(&[leaf], &CertificateRules { subject_from, ..root.rules() });
        let expected = expected.map(str::to_owned).ok_or(CredentialError::Subject);
        assert_eq!(result.map(|it| it.subject), expected, "{names:?}");
    }
    let second = DnType::CustomDnType(vec![2, 5, 4, 3]);
    let twice = root.leaf(|it| it.distinguished_name.push(second, "admin"));
    let rules = CertificateRules { subject_from: CommonName, ..root.rules() };
    assert_eq!(verify(&[twice], &rules), Err(CredentialError::Subject));
}

#[test]
fn an_svid_names_a_workload_of_its_trust_domain() {
    let root = Authority::root(P256, AS_IS);
    let rules = CertificateRules { trust_domain: Some("prod.example".into()), ..root.rules() };
    let subject = |names| verify(&[root.leaf(|it| it.subject_alt_names = names)], &rules);
    assert_eq!(subject(vec![dns("a.example"), uri(ID)]).unwrap().subject, ID);
    assert_eq!(subject(vec![uri(ID), uri("urn:b")]), Err(CredentialError::Subject));
    for id in [
        "https://prod.example/a",
        "spiffe://test.example/a",
        "spiffe://prod.example.org/a",
        "spiffe://prod.example:1/a",
        "spiffe://a@prod.example/a",
        "spiffe://prod.example",
        "spiffe://prod.example/",
        "spiffe://prod.example/a//b",
        "spiffe://prod.example/a/../b",
        "spiffe://prod.example/%61",
        "spiffe://prod.example/a?b",
    ] {
        assert_eq!(subject(vec![uri(id)]), Err(CredentialError::Subject), "{id}");
    }
}

#[test]
fn no_value_of_a_distinguished_name_imitates_a_separator() {
    use DnType::{CommonName, CustomDnType, OrganizationName};
    let root = Authority::root(P256, AS_IS);
    let rules = CertificateRules { subject_from: SubjectSource::Subject, ..root.rules() };
    for (parts, expected) in [
        (vec![(OrganizationName, "Acme"), (CommonName, "Jörg B")], Some(("CN=Jörg B,O=Acme", 1))),
        (vec![(CommonName, "x,O=Acme")], Some((r"CN=x\2CO\3DAcme", 0))),
        (vec![(CommonName, r"#a+\2C ")], Some((r"CN=\23a\2B\5C2C\20", 0))),
        (vec![(CustomDnType(vec![1, 2, 3]), "a")], Some(("1.2.3=#0C0161", 0))),
        (vec![(CommonName, "a\nb")], None),
        (vec![], None),
    ] {
        let leaf = root.leaf(|it| {
            it.distinguished_name = DistinguishedName::new();
            for (kind, value) in parts {
                it.distinguished_name.push(kind, value);
            }
        });
        let result = verify(&[leaf], &rules).ok();
        assert_eq!(result.as_ref().map(|it| (&*it.subject, it.groups.len())), expected);
    }
}

#[test]
fn root_must_be_a_ca() {
    let root = Authority::root(P256, AS_IS);
    for (der, expected) in [
        (root.der.clone(), Ok(())),
        (root.below("middle", |it| it.key_usages = vec![KeyCertSign]).der, Ok(())),
        (
            root.below("middle", |it| it.key_usages = vec![CrlSign]).der,
            Err(IssuerConfigError::NotCa),
        ),
        (root.leaf(AS_IS), Err(IssuerConfigError::NotCa)),
        ([&root.der[..], &[0]].concat(), Err(IssuerConfigError::InvalidCertificate)),
        (vec![], Err(IssuerConfigError::InvalidCertificate)),
    ] {
        assert_eq!(check_root(&der), expected);
    }
}

#[test]
fn malleated_certificate_verifies_and_round_trips() {
    for algorithm in [
        P256,
        &rcgen::PKCS_ECDSA_P384_SHA384,
        &rcgen::PKCS_ECDSA_P521_SHA256,
        &rcgen::PKCS_ECDSA_P521_SHA512,
    ] {
        let root = Authority::root(algorithm, AS_IS);
        for _ in 0..30 {
            let leaf = root.leaf(AS_IS);
            let malleated = malleated_certificate(&leaf).unwrap();
            assert_ne!(malleated, leaf);
            assert_eq!(malleated_certificate(&malleated), Some(leaf));
            assert_eq!(verify(&[malleated], &root.rules()).unwrap().subject, ID);
        }
    }
    for algorithm in [&rcgen::PKCS_ED25519, &rcgen::PKCS_RSA_SHA256] {
        let root = Authority::root(algorithm, AS_IS);
        let leaf = root.leaf(AS_IS);
        assert_eq!(malleated_certificate(&leaf), None);
        assert_eq!(verify(&[leaf], &root.rules()).unwrap().subject, ID);
    }
}

/// Encodes an ASN.1 element from its tag and content.
type Encoding = fn(u8, &[u8]) -> Vec<u8>;

fn element(tag: u8, content: &[u8]) -> Vec<u8> {
    [&[tag], &Length::try_from(content.len()).unwrap().to_der().unwrap()[..], content].concat()
}

fn contents(sequence: &[u8]) -> Vec<&[u8]> {
    Vec::from_der(sequence).unwrap().into_iter().map(AnyRef::value).collect()
}

/// Re-encodes a certificate's outer structure and signature. The element at index `number` uses the
/// non-DER encoding `odd`.
fn rewritten(leaf: &[u8], number: usize, odd: Encoding) -> Vec<u8> {
    const INTEGER: u8 = 0x02;
    const BIT_STRING: u8 = 0x03;
    const SEQUENCE: u8 = 0x30;
    let write = |at: usize, tag, content: &[u8]| {
        if at == number { odd(tag, content) } else { element(tag, content) }
    };
    let [signed, algorithm, bits] = contents(leaf)[..] else { panic!("not a certificate") };
    let [r, s] = contents(&bits[1..])[..] else { panic!("not an ECDSA signature") };
    let pair = write(0, SEQUENCE, &[write(1, INTEGER, r), write(2, INTEGER, s)].concat());
    let signature = write(3, BIT_STRING, &[vec![0], pair].concat());
    write(
        4,
        SEQUENCE,
        &[write(5, SEQUENCE, signed), write(6, SEQUENCE, algorithm), signature].concat(),
    )
}

#[test]
fn no_other_encoding_of_a_certificate_verifies() {
    let root = Authority::root(P256, AS_IS);
    let leaf = root.leaf(AS_IS);
    let encodings: [Encoding; 6] = [
        |tag, it| [&[tag, 0x83, 0], &it.len().to_be_bytes()[size_of::<usize>() - 2..], it].concat(),
        |tag, it| [&[tag, 0x80], it, &[0, 0]].concat(),
        |tag, it| [element(tag, it), vec![5, 0]].concat(),
        |tag, it| element(tag, &[it, &[5, 0]].concat()),
        |tag, it| element(tag, &[&[0], it].concat()),
        |tag, it| element(tag ^ 0x20, it),
    ];
    assert_eq!(rewritten(&leaf, 7, encodings[0]), leaf);
    for (row, odd) in encodings.into_iter().enumerate() {
        for number in 0..7 {
            let other = rewritten(&leaf, number, odd);
            assert!(verify(&[other], &root.rules()).is_err(), "row {row}, element {number}");
        }
    }
    for bit in 0..leaf.len() * 8 {
        let mut other = leaf.clone();
        other[bit / 8] ^= 1 << (bit % 8);
        assert!(verify(&[other], &root.rules()).is_err(), "bit {bit}");
    }
}
