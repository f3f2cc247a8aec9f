//! Reads PEM keys and certificates, tolerating copy-and-paste damage: blank lines, trailing
//! whitespace, missing line breaks, or a literal `\n` instead of line breaks.
//!
//! The output is in the strict form of RFC 7468, section 3, which every parser accepts. The ASN.1
//! content is not validated here.

mod trusted;

use std::str;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use der::asn1::AnyRef;
use der::{Decode, Header, Tag, Tagged};
use zeroize::Zeroizing;

use crate::foreign::{ForeignFormat, enter_sequence};
use crate::text::decode_with_replacement;
use crate::{FileErrorKind, single};

const LINE_LENGTH: usize = 64;
const KEY_FROM_DER: &str = "openssl pkey -inform DER -in FILE -out PEM";

/// The PEM labels of unencrypted private keys.
const PRIVATE_KEY_LABELS: [&str; 3] = ["PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY"];

/// The usual paths of the operating system's root CA bundle.
pub const SYSTEM_ROOTS: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];
/// The environment variable that overrides the system's CA bundle, as in OpenSSL.
pub const SSL_CERT_FILE: &str = "SSL_CERT_FILE";

/// Returns all certificates of a PEM file, in order. Also accepts a single DER certificate.
pub fn certificates(bytes: &[u8]) -> Result<String, FileErrorKind> {
    if is_der_certificate(bytes) {
        let body = STANDARD.encode(bytes).into();
        return Ok(Section { label: "CERTIFICATE", body, encrypted: false }.to_pem().to_string());
    }
    let text = decode_pem_text(bytes, "openssl x509 -inform DER -in FILE -out PEM")?;
    let sections = sections(&text)?;
    let mut certificates = String::new();
    for section in &sections {
        if matches!(section.label, "TRUSTED CERTIFICATE" | "X509 CERTIFICATE") {
            let der = section.decode()?;
            let truncated = || FileErrorKind::Truncated(section.label.to_owned());
            if let Some(certificate) = trusted::for_tls(&der).ok_or_else(truncated)? {
                let body = STANDARD.encode(certificate).into();
                certificates
                    .push_str(&Section { label: "CERTIFICATE", body, encrypted: false }.to_pem());
            }
        }
        if section.label != "CERTIFICATE" {
            continue;
        }
        // Do not trust the PEM label alone: Windows certificate authorities also put PKCS#7 bundles
        // under `BEGIN CERTIFICATE`.
        if section
            .decode()
            .is_ok_and(|der| matches!(ForeignFormat::detect(&der), Some(ForeignFormat::Pkcs7(_))))
        {
            return Err(ForeignFormat::Pkcs7("PEM").into());
        }
        certificates.push_str(&section.to_pem());
    }
    if certificates.is_empty() {
        Err(missing_section_error("certificate", &text, &sections))
    } else {
        Ok(certificates)
    }
}

/// Like [`certificates`], but reverses a chain that starts with its root, as many CAs deliver it.
pub fn certificate_chain(bytes: &[u8]) -> Result<String, FileErrorKind> {
    let pem = certificates(bytes)?;
    let sections = sections(&pem)?;
    let names = |at: usize| issuer_and_subject(&sections.get(at)?.decode().ok()?);
    let is_root_first = names(0).zip(names(1)).is_some_and(|(first, second)| {
        let has_issued = |(_, subject): &(_, _), (issuer, _): &(_, _)| subject == issuer;
        has_issued(&first, &second) && !has_issued(&second, &first)
    });
    if !is_root_first {
        return Ok(pem);
    }
    Ok(sections.iter().rev().map(|section| section.to_pem().to_string()).collect())
}

/// The encoded issuer and subject of a certificate.
fn issuer_and_subject(certificate: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
    let signed = *Vec::<AnyRef<'_>>::from_der(certificate).ok()?.first()?;
    let fields: Vec<AnyRef<'_>> = signed.decode_as().ok()?;
    // Skip the optional version, which has a context-specific tag.
    let mut fields = fields.into_iter().filter(|field| !field.tag().is_context_specific());
    // The serial number and the algorithm precede the issuer, and the validity the subject.
    Some((fields.nth(2)?.value().to_vec(), fields.nth(1)?.value().to_vec()))
}

/// Returns the certificate signing request in a PEM file, without the file's other sections.
pub fn certificate_request(bytes: &[u8]) -> Result<String, FileErrorKind> {
    const LABEL: &str = "CERTIFICATE REQUEST";
    let text = decode_pem_text(bytes, "openssl req -inform DER -in FILE -out PEM")?;
    let sections = sections(&text)?;
    // Windows and Java's keytool write `NEW CERTIFICATE REQUEST`.
    let requests = sections.iter().filter(|section| section.label.ends_with(LABEL));
    match single(requests.map(|section| section.body.as_str()), "certificate signing requests")? {
        Some(body) => Ok(Section { label: LABEL, body: body.to_owned().into(), encrypted: false }
            .to_pem()
            .to_string()),
        None => Err(missing_section_error("certificate signing request", &text, &sections)),
    }
}

/// Returns the decoded bytes of every unencrypted private key in a file, of any type. Fails if
/// there is none.
pub fn decoded_private_keys(bytes: &[u8]) -> Result<Vec<Zeroizing<Vec<u8>>>, FileErrorKind> {
    let text = decode_pem_text(bytes, KEY_FROM_DER)?;
    let sections = sections(&text)?;
    let keys = sections.iter().filter(|it| it.label.ends_with("PRIVATE KEY") && !it.encrypted);
    let keys = keys.map(Section::decode).collect::<Result<Vec<_>, _>>()?;
    if keys.is_empty() { Err(missing_private_key_error(&text, &sections)) } else { Ok(keys) }
}

/// Returns the first unencrypted PKCS#8, RSA or EC private key of a file, in PEM. This is for TLS,
/// which uses the first certificate and needs the key to match it. Otherwise use [`only_private_key`].
pub fn private_key(bytes: &[u8]) -> Result<Zeroizing<String>, FileErrorKind> {
    let text = decode_pem_text(bytes, KEY_FROM_DER)?;
    let sections = sections(&text)?;
    let plain =
        |section: &&Section<'_>| PRIVATE_KEY_LABELS.contains(&section.label) && !section.encrypted;
    let key = sections.iter().find(plain).map(Section::to_pem);
    key.ok_or_else(|| missing_private_key_error(&text, &sections))
}

/// Like [`private_key`], but fails if the file has different keys.
pub fn only_private_key(bytes: &[u8]) -> Result<Zeroizing<String>, FileErrorKind> {
    single(decoded_private_keys(bytes)?, "private keys")?;
    private_key(bytes)
}

/// Returns the base64 body of the `PUBLIC KEY` section, or the whole text if it has no PEM
/// sections.
pub fn public_key(text: &str) -> Result<String, FileErrorKind> {
    let sections = sections(text)?;
    let keys = sections.iter().filter(|section| section.label == "PUBLIC KEY");
    match single(keys.map(|section| section.body.as_str()), "public keys")? {
        Some(body) => Ok(body.to_owned()),
        None if sections.is_empty() => Ok(join_lines(text).to_string()),
        None => Err(missing_section_error("public key", text, &sections)),
    }
}

struct Section<'a> {
    label: &'a str,
    /// The section's base64 content, without line breaks.
    body: Zeroizing<String>,
    encrypted: bool,
}

impl Section<'_> {
    fn decode(&self) -> Result<Zeroizing<Vec<u8>>, FileErrorKind> {
        let mut bytes = Zeroizing::new(Vec::new());
        let decoded = STANDARD_NO_PAD.decode_vec(self.body.trim_end_matches('='), &mut bytes);
        decoded.map(|()| bytes).map_err(|_| FileErrorKind::Base64(self.label.to_owned()))
    }

    fn to_pem(&self) -> Zeroizing<String> {
        let Self { label, body, .. } = self;
        let lines = body.len() / LINE_LENGTH + 1;
        let mut pem =
            Zeroizing::new(String::with_capacity(body.len() + lines + 2 * label.len() + 64));
        pem.push_str("-----BEGIN ");
        pem.push_str(label);
        pem.push_str("-----\n");
        let mut rest = body.as_str();
        while let Some((at, _)) = rest.char_indices().nth(LINE_LENGTH) {
            pem.push_str(&rest[..at]);
            pem.push('\n');
            rest = &rest[at..];
        }
        pem.push_str(rest);
        pem.push_str("\n-----END ");
        pem.push_str(label);
        pem.push_str("-----\n");
        pem
    }
}

/// Decodes a PEM file as text. The error for a known binary format says how to convert it.
fn decode_pem_text(
    bytes: &[u8],
    from_der: &'static str,
) -> Result<Zeroizing<String>, FileErrorKind> {
    // Reject known unsupported formats early, unless the file is PEM. In a PEM file, a usable
    // section may follow an unsupported one.
    if let Some(format) = ForeignFormat::detect(bytes).filter(|_| !bytes.starts_with(b"-----")) {
        return Err(format.into());
    }
    if is_der_certificate(bytes) {
        return Err(FileErrorKind::MissingSection {
            wanted: "private key",
            found: vec!["a certificate in DER".into()],
        });
    }
    if der_sequence(bytes).is_some() {
        return Err(FileErrorKind::Binary(from_der));
    }
    // Comments between the sections may use any encoding, and are ignored.
    Ok(decode_with_replacement(bytes).0)
}

/// Whether the bytes start like a DER-encoded X.509 version 3 certificate.
fn is_der_certificate(bytes: &[u8]) -> bool {
    der_sequence(bytes)
        .and_then(enter_sequence)
        .is_some_and(|it| it.starts_with(&[0xa0, 3, 2, 1, 2]))
}

/// Returns the content if the input is a single DER sequence, which may be truncated.
fn der_sequence(bytes: &[u8]) -> Option<&[u8]> {
    let (header, content) = Header::from_der_partial(bytes).ok()?;
    let length = usize::try_from(header.length()).ok()?;
    // The sequence tag 0x30 is also the ASCII digit `0`, so rule out plain text.
    (header.tag() == Tag::Sequence && content.len() <= length && !bytes.is_ascii())
        .then_some(content)
}

fn sections(text: &str) -> Result<Vec<Section<'_>>, FileErrorKind> {
    let mut sections = Vec::new();
    let mut rest = text;
    while let Some((_, after_begin)) = rest.split_once("-----BEGIN ") {
        let Some((label, body)) =
            after_begin.split_once("-----").filter(|(label, _)| is_label(label))
        else {
            rest = after_begin;
            continue;
        };
        let end = format!("-----END {label}-----");
        let (body, after) = body
            .split_once(end.as_str())
            .ok_or_else(|| FileErrorKind::Truncated(label.to_owned()))?;
        let encrypted = label.starts_with("ENCRYPTED ")
            || (body.contains("Proc-Type:") && body.contains("ENCRYPTED"));
        sections.push(Section { label, body: join_lines(body), encrypted });
        rest = after;
    }
    Ok(sections)
}

fn is_label(label: &str) -> bool {
    label.len() <= LINE_LENGTH && label.chars().all(|it| it.is_ascii_graphic() || it == ' ')
}

/// Removes whitespace, escaped line breaks and invisible characters from a PEM body.
fn join_lines(body: &str) -> Zeroizing<String> {
    let mut joined = Zeroizing::new(String::with_capacity(body.len()));
    for piece in body.split("\\n").flat_map(|piece| piece.split("\\r")) {
        joined.extend(piece.chars().filter(|it| !it.is_whitespace() && !is_invisible(*it)));
    }
    joined
}

fn is_invisible(letter: char) -> bool {
    matches!(letter, '\u{feff}' | '\u{200b}'..='\u{200d}' | '\u{2060}')
}

fn missing_private_key_error(text: &str, sections: &[Section<'_>]) -> FileErrorKind {
    if sections.iter().any(|section| section.encrypted) {
        FileErrorKind::Encrypted
    } else if sections.iter().any(|section| section.label == "OPENSSH PRIVATE KEY") {
        FileErrorKind::OpenSsh
    } else {
        missing_section_error("private key", text, sections)
    }
}

fn missing_section_error(
    wanted: &'static str,
    text: &str,
    sections: &[Section<'_>],
) -> FileErrorKind {
    let start = text.trim_start_matches(|it: char| it.is_whitespace() || is_invisible(it));
    if let Some(format) = ForeignFormat::detect(start.as_bytes()) {
        return format.into();
    }
    let (found, command) = match (wanted, sections.last().map(|section| section.label)) {
        // These prefixes are base64-encoded DER and base64-encoded PEM, as found in a Kubernetes
        // secret.
        (_, None) if start.starts_with("MI") || start.starts_with("LS0tLS1CRUdJT") => {
            ("base64 without a BEGIN line", "base64 -di FILE > PLAIN")
        }
        ("certificate", Some("TRUSTED CERTIFICATE")) => (
            "certificates whose trust settings exclude TLS",
            "openssl x509 -in FILE -clrtrust -clrreject -out PEM",
        ),
        ("public key", Some("CERTIFICATE")) => {
            ("a certificate", "openssl x509 -in FILE -pubkey -noout > PEM")
        }
        _ => {
            let found = sections.iter().map(|it| it.label.to_owned()).collect();
            return FileErrorKind::MissingSection { wanted, found };
        }
    };
    FileErrorKind::Convertible { found, command }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The example Ed25519 key from RFC 8410, section 10.3.
    const KEY: &str = "-----BEGIN PRIVATE KEY-----\n\
        MC4CAQAwBQYDK2VwBCIEINTuctv5E1hK1bbY8fdp+K06/nwoy/HU++CXqI9EdVhC\n\
        -----END PRIVATE KEY-----\n";

    fn certificate(letter: &str) -> String {
        let line = letter.repeat(LINE_LENGTH);
        format!("-----BEGIN CERTIFICATE-----\n{line}\n{line}\nAA==\n-----END CERTIFICATE-----\n")
    }

    #[test]
    fn pasted_keys_are_normalized() {
        let lines: Vec<&str> = KEY.lines().collect();
        let pasted = [
            KEY.to_owned(),
            KEY.replace('\n', "\r\n"),
            KEY.replace('\n', "\r"),
            KEY.replace('\n', " \t\n"),
            KEY.replace('\n', "\n\n"),
            format!("\u{feff}{KEY}"),
            format!("  {}", lines.join("\n  ")),
            lines.join(""),
            lines.join(" "),
            lines.join("\\n"),
            lines.join("\u{a0}\n"),
            KEY.replace("2VwBC", "2VwBC\n"),
            format!("Bag Attributes\n    caf\u{fffd}\n{KEY}trailing"),
            format!("{}{KEY}", certificate("A")),
        ];
        for text in &pasted {
            assert_eq!(private_key(text.as_bytes()).unwrap().as_str(), KEY, "{text:?}");
        }
        let utf16: Vec<_> =
            format!("\u{feff}{KEY}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(private_key(&utf16).unwrap().as_str(), KEY);
        let latin = [b"# T\xfcrk\n", KEY.as_bytes()].concat();
        assert_eq!(private_key(&latin).unwrap().as_str(), KEY);
    }

    #[test]
    fn extracts_only_certificates() {
        let both = certificate("A") + &certificate("B");
        let bundle = format!("# roots\r\n{}{KEY}\n{}", certificate("A"), certificate("B"));
        assert_eq!(certificates(bundle.replace('\n', "\r\n").as_bytes()).unwrap(), both);
    }

    #[test]
    fn unusable_key_error_suggests_a_command() {
        let section = |label: &str| KEY.replace("PRIVATE KEY", label).into_bytes();
        let old = "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES\n\nAAAA\n\
                   -----END RSA PRIVATE KEY-----\n";
        for (bytes, expected) in [
            (section("ENCRYPTED PRIVATE KEY"), "openssl pkey -in FILE"),
            (old.as_bytes().to_vec(), "openssl pkey -in FILE"),
            (section("OPENSSH PRIVATE KEY"), "ssh-keygen -p -m PEM"),
            (certificate("A").into_bytes(), "no private key in PEM, but CERTIFICATE"),
            (b"".to_vec(), "no private key in PEM"),
            (KEY.as_bytes()[..60].to_vec(), "a part of the file is missing"),
            (vec![0x30, 0x82, 1, 0, 2, 1, 0], "openssl pkey -inform DER"),
            (
                b"\x30\x80\x02\x01\x03\x30\x80\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01"
                    .to_vec(),
                "openssl pkcs12",
            ),
        ] {
            let error = private_key(&bytes).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        let error = certificates(KEY.as_bytes()).unwrap_err().to_string();
        assert_eq!(error, "it has no certificate in PEM, but PRIVATE KEY");
        assert!(certificates(&[0x30, 0x82, 1, 0, 0x30]).unwrap_err().to_string().contains("x509"));
    }

    #[test]
    fn public_key_is_read_with_or_without_pem_markers() {
        let pem = KEY.replace("PRIVATE", "PUBLIC");
        let base64 = pem.lines().nth(1).unwrap();
        assert_eq!(public_key(&pem).unwrap(), base64);
        assert_eq!(public_key(&format!(" {}\r\n", base64.replace('/', "/\n"))).unwrap(), base64);
        assert!(public_key(KEY).unwrap_err().to_string().contains("no public key"));
    }

    #[test]
    fn a_value_may_repeat_but_different_values_are_rejected() {
        type Accepts = fn(&str) -> bool;
        let readers: [(&str, Accepts); 3] = [
            ("PRIVATE KEY", |text| only_private_key(text.as_bytes()).is_ok()),
            ("PUBLIC KEY", |text| public_key(text).is_ok()),
            ("CERTIFICATE REQUEST", |text| certificate_request(text.as_bytes()).is_ok()),
        ];
        for (label, accepts) in readers {
            let one = KEY.replace("PRIVATE KEY", label);
            let other = one.replace("Tuctv", "Tuctw");
            let chain = certificate("A") + &certificate("B");
            assert!(accepts(&format!("{one}{chain}{}", one.replace('\n', "\r\n"))), "{label}");
            assert!(!accepts(&format!("{one}{other}")), "{label}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
            let _ = (private_key(&bytes), certificates(&bytes));
        }

        #[test]
        fn normalizing_pem_fragments_is_idempotent(
            pieces in proptest::collection::vec(
                prop_oneof![
                    Just("-----BEGIN "), Just("-----END "), Just("-----"), Just("PRIVATE KEY"),
                    Just("CERTIFICATE"), Just("\n"), Just("AAAA"), Just("é"), Just("\\n"), Just(" "),
                ],
                0..24,
            ),
        ) {
            let text = pieces.concat();
            let key = private_key(text.as_bytes()).map(|pem| pem.to_string());
            // Normalizing the output a second time must not change it.
            if let Ok(pem) = key {
                prop_assert_eq!(private_key(pem.as_bytes()).unwrap().to_string(), pem);
            }
            if let Ok(pem) = certificates(text.as_bytes()) {
                prop_assert_eq!(certificates(pem.as_bytes()).unwrap(), pem);
            }
        }
    }
}
