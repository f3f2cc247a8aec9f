use model_types::{Algorithm, Encoding, Family, Scheme};
use proptest::prelude::*;
use x509_parser::parse_x509_certificate;

use super::*;
use crate::key::tests::{Mutation, TempFile, key, keys, known_to_openssl, openssl};
use crate::key::{Key, SigningInput};

const NAME: &str = r"CN=Müller\, Söhne,OU=a\+b,O=Example,L=Köln,ST=NRW,C=DE,DC=example,emailAddress=me@example.com,serialNumber=42";
/// A validity period from 2020 to 2060, in Unix seconds.
const VALID: Range<u64> = 1_577_836_800..2_840_140_800;

fn subject() -> Subject {
    let san = [
        "dns:*.example.com",
        "ip:192.0.2.1",
        "IP:2001:db8::1",
        "uri:spiffe://a/b",
        "email:me@example.com",
    ];
    Subject::parse(NAME, &san.map(String::from)).unwrap()
}

fn csr(key: &Key, purpose: Purpose, subject: &Subject) -> Result<String, CryptoError> {
    super::csr(&key.public()?, purpose, subject)?.signed_pem(key)
}

fn self_signed(
    key: &Key,
    purpose: Purpose,
    subject: &Subject,
    valid: Range<u64>,
    is_ca: bool,
) -> Result<String, CryptoError> {
    super::self_signed(&key.public()?, purpose, subject, valid, is_ca)?.signed_pem(key)
}

fn certificate(name: &str) -> String {
    self_signed(
        key(Algorithm::Ed25519),
        Purpose::SignVerify,
        &Subject::parse(name, &[]).unwrap(),
        VALID,
        false,
    )
    .unwrap()
}

fn openssl_text(args: &str, pem: &str) -> String {
    String::from_utf8(openssl(args, pem.as_bytes())).unwrap()
}

#[test]
fn openssl_verifies_and_parses_requests_and_certificates() {
    let names = "DNS:*.example.com, IP Address:192.0.2.1, IP Address:2001:DB8:0:0:0:0:0:1, \
        URI:spiffe://a/b, email:me@example.com";
    let show = "-noout -text -pubkey -nameopt RFC2253,-esc_msb";
    for (algorithm, key) in
        known_to_openssl().filter(|(algorithm, _)| algorithm.family() != Family::Ecdh)
    {
        let request = csr(key, Purpose::SignVerify, &subject()).unwrap();
        // Verify with `x509 -req`, because in OpenSSL 3.0 `req -verify` exits successfully even for
        // a bad signature.
        let issuer = TempFile::with_content(openssl("genpkey -algorithm ED25519", b""));
        openssl_text(&format!("x509 -req -signkey {issuer}"), &request);
        let certificate = self_signed(key, Purpose::SignVerify, &subject(), VALID, true).unwrap();
        let trusted = TempFile::with_content(&certificate);
        openssl_text(&format!("verify -x509_strict -check_ss_sig -CAfile {trusted}"), &certificate);

        let certificate = openssl_text(&format!("x509 {show}"), &certificate);
        for text in [&openssl_text(&format!("req {show}"), &request), &certificate] {
            for expected in [&format!("Subject: {NAME}\n"), names, &key.public().unwrap().pem()] {
                assert!(text.contains(expected), "{algorithm}: no {expected} in {text}");
            }
        }
        for expected in
            ["Jan  1 00:00:00 2020", "Jan  1 00:00:00 2060", "CA:TRUE", "Certificate Sign"]
        {
            assert!(certificate.contains(expected), "{algorithm}: no {expected} in {certificate}");
        }
    }
    let leaf = openssl_text("x509 -noout -text", &certificate("CN=a"));
    assert!(leaf.contains("CA:FALSE") && leaf.contains("Digital Signature\n"), "{leaf}");
}

#[test]
fn a_certificate_passes_strict_verification_for_every_purpose_of_its_key() {
    let signing = known_to_openssl().filter(|(algorithm, _)| algorithm.family() != Family::Ecdh);
    let cases =
        signing.map(|(_, key)| (key, Purpose::SignVerify, ["sslserver", "sslclient", "smimesign"]));
    let rsa = key(Algorithm::Rsa2048);
    let dual = (rsa, Purpose::SignAndEncrypt, ["smimesign", "smimeencrypt", "nssslserver"]);
    for (key, purpose, uses) in cases.chain([dual]) {
        for is_ca in [false, true] {
            let pem = self_signed(key, purpose, &subject(), VALID, is_ca).unwrap();
            let trusted = TempFile::with_content(&pem);
            for usage in uses {
                openssl_text(
                    &format!("verify -x509_strict -purpose {usage} -CAfile {trusted}"),
                    &pem,
                );
            }
            assert!(openssl_text("x509 -noout -text", &pem).contains("Authority Key Identifier"));
            let der = Chain::parse_pem(&pem).unwrap().der;
            let (_, parsed) = parse_x509_certificate(&der).unwrap();
            assert!(parsed.raw_serial().len() == 16 && parsed.raw_serial()[0] < 0x80);
        }
    }
    let request =
        openssl_text("req -noout -text", &csr(rsa, Purpose::SignAndEncrypt, &subject()).unwrap());
    assert!(
        request.contains("Digital Signature, Key Encipherment, Data Encipherment"),
        "{request}"
    );
}

#[test]
fn exactly_the_signing_keys_can_self_sign() {
    for (algorithm, key) in keys() {
        let signs = !algorithm.signing_schemes().is_empty();
        let pem = self_signed(key, Purpose::SignVerify, &subject(), VALID, false);
        assert_eq!(
            (pem.is_ok(), csr(key, Purpose::SignVerify, &subject()).is_ok()),
            (signs, signs),
            "{algorithm}"
        );
        let Ok(pem) = pem else { continue };
        let chain = Chain::parse_pem(&pem).unwrap();
        let public = key.public().unwrap();
        assert_eq!((&*chain.subject, chain.not_after), (NAME, VALID.end));
        assert_eq!((chain.pem(), &chain.leaf_spki), (pem, &public.spki()));
        if algorithm.family() == Family::MlDsa {
            let (_, parsed) = parse_x509_certificate(&chain.der).unwrap();
            assert_eq!(parsed.signature_algorithm, parsed.public_key().algorithm);
            let signed = SigningInput::Message(parsed.tbs_certificate.as_ref());
            assert!(public.verify(
                Scheme::MlDsa,
                signed,
                b"",
                Encoding::Raw,
                &parsed.signature_value.data
            ));
        }
    }
}

#[test]
fn a_validity_ends_between_its_start_and_the_year_9999() {
    let ends = |end| {
        let pem =
            self_signed(key(Algorithm::Ed25519), Purpose::SignVerify, &subject(), 1..end, false)
                .ok()?;
        Some(Chain::parse_pem(&pem).unwrap().not_after)
    };
    // The last second of 2049, the first of 2050, and the last of 9999.
    for end in [2, 2_524_607_999, 2_524_608_000, 253_402_300_799] {
        assert_eq!(ends(end), Some(end));
    }
    for end in [0, 1, 253_402_300_800, u64::MAX] {
        assert_eq!(ends(end), None);
    }
}

#[test]
fn subject_is_formatted_with_minimal_escapes() {
    for (given, written) in [
        (" cn = a b , o=c ", "CN=a b,O=c"),
        (r"CN=\ a\ ,O=\#b#", r"CN=\ a\ ,O=\#b#"),
        (r"CN=a\\,O=b\=c=d", r"CN=a\\,O=b=c=d"),
        ("CN=shop/O=Example", "O=Example,CN=shop"),
        (r"/O=A\/S, Inc./CN=a", r"CN=a,O=A/S\, Inc."),
        ("/O=b/CN=a/", "CN=a,O=b"),
        (r"/O=b/CN=a\/", "CN=a/,O=b"),
        ("CN=a/b", "CN=a/b"),
        (r"CN=\c3\A4\2c", r"CN=ä\,"),
        ("CN=a\u{202e}b", r"CN=a\e2\80\aeb"),
    ] {
        assert_eq!(Chain::parse_pem(&certificate(given)).unwrap().subject, written);
    }
}

#[test]
fn binary_attribute_is_formatted_as_hex() {
    let der = hex::encode(Chain::parse_pem(&certificate("CN=ab")).unwrap().der);
    let octets = hex::decode(der.replace("5504030c026162", "55040304026162")).unwrap();
    assert_eq!(Chain::parse_der(&octets).unwrap().subject, "CN=#04026162");
}

#[test]
fn invalid_subject_has_a_specific_error() {
    for (name, expected) in [
        ("", "part 1 of the subject is not TYPE=value"),
        ("CN=a,", "part 2 of the subject is not TYPE=value"),
        ("/NAME=a", "unknown type \"/NAME\""),
        ("CN=a/O=b,C=DE", "with commas or with slashes"),
        ("CN= ", "CN in the subject is empty"),
        ("CN=a+O=b", "without a backslash"),
        ("CN=#0c0161", "begins with #"),
        (r"CN=a\", "has a backslash before neither"),
        (r"CN=\ff", "not UTF-8"),
        (r"CN=a\00b", "control character"),
        ("C=Germany", "two capital letters"),
        ("DC=ä", "must be ASCII"),
        ("serialNumber=a_b", "may have only"),
        (&format!("CN={}", "ä".repeat(65)), "CN has 65 characters, at most 64"),
        (&"O=a,".repeat(300), "the subject has 1200 bytes, at most 1024"),
    ] {
        let error = Subject::parse(name, &[]).unwrap_err().to_string();
        assert!(error.contains(expected), "{name}: {error}");
    }
}

#[test]
fn invalid_alternative_name_is_reported_by_position() {
    let bad = [
        "",
        "example.com",
        "dns:",
        "dns:a..b",
        "dns:a b",
        "dns:ä.de",
        "dns:a.*.b",
        "dns:-a",
        "ip:1.2.3",
        "uri:/path",
        "uri:a:b c",
        "email:me",
        "email:@a",
    ];
    for name in bad {
        let error = Subject::parse("CN=a", &["dns:a".into(), name.into()]).unwrap_err();
        assert!(matches!(error, X509Error::AlternativeName { position: 2, .. }), "{name}: {error}");
    }
    let error = |names: &[String]| Subject::parse("CN=a", names).unwrap_err().to_string();
    assert!(error(&vec!["dns:a".into(); 101]).contains("101 entries, at most 100"));
    assert!(error(&["a".repeat(8193)]).contains("8193 bytes, at most 8192"));
}

#[test]
fn a_list_of_alternative_names_is_split_before_each_prefix() {
    let parse = |names: &[&str]| {
        let names: Vec<_> = names.iter().map(ToString::to_string).collect();
        Subject::parse("CN=a", &names).unwrap().alternatives
    };
    let separate = parse(&["uri:spiffe://a/b,c", "dns:b.example", "ip:192.0.2.1"]);
    assert_eq!(parse(&["URI:spiffe://a/b,c,DNS:b.example, IP:192.0.2.1"]), separate);
}

#[test]
fn openssl_chains_are_reordered_to_start_at_their_leaf() {
    let [root_key, leaf_key] =
        [(); 2].map(|()| TempFile::with_content(openssl("genpkey -algorithm ED25519", b"")));
    let root = openssl_text(&format!("req -x509 -key {root_key} -subj /CN=root"), "");
    let root_file = TempFile::with_content(root.as_bytes());
    let issue =
        format!("req -x509 -key {leaf_key} -subj /CN=leaf -CA {root_file} -CAkey {root_key}");
    let leaf = openssl_text(&issue, "");
    let spki = |pem: &str| Chain::parse_pem(pem).unwrap().leaf_spki;

    let chain = Chain::parse_pem(&format!("{root}{leaf}")).unwrap();
    assert_eq!(chain.starting_at(&spki(&leaf)).unwrap().unwrap().pem(), format!("{leaf}{root}"));
    assert_eq!(chain.starting_at(&spki(&root)), Ok(None));
    assert_eq!(chain.starting_at(b"another key"), Ok(None));
}

#[test]
fn chain_accepts_only_certificates() {
    let private = openssl("genpkey -algorithm ED25519", b"");
    let file = TempFile::with_content(&private);
    let leaf =
        openssl_text(&format!("req -x509 -key {file} -multivalue-rdn -subj /O=b/CN=a+UID=c"), "");
    let both = format!("{leaf}{}", certificate("CN=root"));
    let chain =
        Chain::parse_pem(&format!("\u{feff}a comment\n{both}").replace('\n', "\r\n")).unwrap();
    assert_eq!((&*chain.subject, &chain.pem()), ("CN=a+0.9.2342.19200300.100.1.1=c,O=b", &both));
    assert_eq!(chain.leaf_spki, openssl("pkey -pubout -outform DER", &private));
    assert_eq!(Chain::parse_der(&chain.der).as_ref(), Ok(&chain));

    let private = String::from_utf8(private).unwrap();
    for (text, expected) in [
        (String::new(), X509Error::NoCertificate),
        (
            format!("{both}{private}"),
            X509Error::OtherBlock { position: 3, label: "PRIVATE KEY".into() },
        ),
        (
            format!("{leaf}{}", private.replace("PRIVATE KEY", CERTIFICATE)),
            X509Error::Certificate(2),
        ),
        (both[..both.len() - 30].to_owned(), X509Error::Pem(2)),
        (pem::encode(CERTIFICATE, &chain.der), X509Error::Certificate(1)),
    ] {
        assert_eq!(Chain::parse_pem(&text), Err(expected));
    }
    assert_eq!(Chain::parse_der(&[&chain.der[..], &[0]].concat()), Err(X509Error::Certificate(3)));
}

proptest! {
    #[test]
    fn a_name_is_refused_or_comes_back_from_its_certificate(name in r#"(CN|O|DC)=[a ä\\,=+#2c"]{0,8}(,O=.{0,4})?"#) {
        if let Ok(subject) = Subject::parse(&name, &[]) {
            let written = Chain::parse_pem(&certificate(&name)).unwrap().subject;
            prop_assert_eq!(Subject::parse(&written, &[]).unwrap().name, subject.name);
        }
    }

    #[test]
    fn no_alternative_name_panics(name in "(dns|ip|uri|email|):.{0,20}") {
        let is_ascii = name.is_ascii();
        prop_assert!(Subject::parse("CN=a", &[name]).is_err() || is_ascii);
    }

    #[test]
    fn a_damaged_chain_is_refused_or_kept_as_it_came(damage in Mutation::any()) {
        let pem = certificate(NAME);
        let _ = Chain::parse_pem(&String::from_utf8_lossy(&damage.apply(pem.as_bytes())));
        if let Ok(chain) = Chain::parse_der(&damage.apply(&Chain::parse_pem(&pem).unwrap().der)) {
            prop_assert_eq!(Chain::parse_pem(&chain.pem()), Ok(chain));
        }
    }
}
