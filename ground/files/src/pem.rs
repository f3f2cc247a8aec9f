//! Keys and certificates in PEM, as they look after they were pasted: with blank lines, blanks at the ends of
//! lines, all in one line, or with `\n` in place of line ends.
//!
//! What is found is written anew in the one form that every parser takes (RFC 7468, section 3). It is not
//! decoded here.

use std::str;

use zeroize::Zeroizing;

use crate::Refused;
use crate::text::is_utf16;

const LINE: usize = 64;

/// The labels of plain private keys.
const PRIVATE: [&str; 3] = ["PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY"];

/// Where systems keep the certificates of public authorities.
pub const SYSTEM_ROOTS: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];
/// Names another list than the system's: OpenSSL and most programs read it.
pub const SSL_CERT_FILE: &str = "SSL_CERT_FILE";

/// All certificates of a file, in its order.
pub fn certificates(bytes: &[u8]) -> Result<String, Refused> {
    let text = readable(bytes, "openssl x509 -inform DER -in FILE -out PEM")?;
    let sections = sections(&text)?;
    let certificates: String = sections
        .iter()
        .filter(|section| section.label == "CERTIFICATE")
        .map(|section| section.to_pem().to_string())
        .collect();
    if certificates.is_empty() { Err(lacks("certificate", &sections)) } else { Ok(certificates) }
}

/// The first private key of a file that can be used as it is.
pub fn private_key(bytes: &[u8]) -> Result<Zeroizing<String>, Refused> {
    let text = readable(bytes, "openssl pkey -inform DER -in FILE -out PEM")?;
    let sections = sections(&text)?;
    let plain = |section: &&Section<'_>| PRIVATE.contains(&section.label) && !section.encrypted;
    if let Some(key) = sections.iter().find(plain) {
        return Ok(key.to_pem());
    }
    let has = |label| sections.iter().any(|section| section.label == label);
    if has("ENCRYPTED PRIVATE KEY") || sections.iter().any(|section| section.encrypted) {
        Err(Refused::Encrypted)
    } else if has("OPENSSH PRIVATE KEY") {
        Err(Refused::OpenSsh)
    } else {
        Err(lacks("private key", &sections))
    }
}

/// The base64 of a public key: of its section, or the whole text where there is none.
pub fn public_key(text: &str) -> Result<String, Refused> {
    let sections = sections(text)?;
    match sections.iter().find(|section| section.label == "PUBLIC KEY") {
        Some(key) => Ok(key.body.to_string()),
        None if sections.is_empty() => Ok(joined(text).to_string()),
        None => Err(lacks("public key", &sections)),
    }
}

struct Section<'a> {
    label: &'a str,
    /// Base64 in one piece.
    body: Zeroizing<String>,
    /// In the older way, which keeps the label.
    encrypted: bool,
}

impl Section<'_> {
    fn to_pem(&self) -> Zeroizing<String> {
        let Self { label, body, .. } = self;
        let lines = body.len() / LINE + 1;
        let mut pem =
            Zeroizing::new(String::with_capacity(body.len() + lines + 2 * label.len() + 64));
        pem.push_str("-----BEGIN ");
        pem.push_str(label);
        pem.push_str("-----\n");
        let mut rest = body.as_str();
        while let Some((at, _)) = rest.char_indices().nth(LINE) {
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

/// Comments between the sections may have any encoding.
fn readable(bytes: &[u8], from_der: &'static str) -> Result<Zeroizing<String>, Refused> {
    if is_utf16(bytes) {
        return Err(Refused::Utf16);
    }
    if let Some(content) = der_sequence(bytes) {
        // PKCS #12 begins with its version, 3.
        let is_pkcs12 = content.starts_with(&[2, 1, 3]);
        let from_pkcs12 = "openssl pkcs12 -in FILE -nodes -out PEM";
        return Err(Refused::Binary(if is_pkcs12 { from_pkcs12 } else { from_der }));
    }
    Ok(Zeroizing::new(String::from_utf8_lossy(bytes).into_owned()))
}

/// What is in the DER sequence that fills the bytes. It may be cut off.
fn der_sequence(bytes: &[u8]) -> Option<&[u8]> {
    let (&length, rest) = bytes.strip_prefix(&[0x30])?.split_first()?;
    let (length, content) = match length {
        0..0x80 => (usize::from(length), rest),
        0x81..=0x84 => {
            let (length, content) = rest.split_at_checked(usize::from(length - 0x80))?;
            (length.iter().fold(0, |all, byte| all << 8 | usize::from(*byte)), content)
        }
        0x80 | 0x85.. => return None,
    };
    // A text may begin with a zero, too.
    (content.len() <= length && !bytes.is_ascii()).then_some(content)
}

fn sections(text: &str) -> Result<Vec<Section<'_>>, Refused> {
    let mut sections = Vec::new();
    let mut rest = text;
    while let Some((_, begun)) = rest.split_once("-----BEGIN ") {
        let Some((label, body)) = begun.split_once("-----").filter(|(label, _)| is_label(label))
        else {
            rest = begun;
            continue;
        };
        let end = format!("-----END {label}-----");
        let (body, after) =
            body.split_once(end.as_str()).ok_or_else(|| Refused::Cut(label.to_owned()))?;
        let encrypted = body.contains("Proc-Type:") && body.contains("ENCRYPTED");
        sections.push(Section { label, body: joined(body), encrypted });
        rest = after;
    }
    Ok(sections)
}

fn is_label(label: &str) -> bool {
    label.len() <= LINE && label.chars().all(|it| it.is_ascii_graphic() || it == ' ')
}

/// Without what separates lines, and what editors leave there unseen.
fn joined(body: &str) -> Zeroizing<String> {
    let mut joined = Zeroizing::new(String::with_capacity(body.len()));
    for piece in body.split("\\n").flat_map(|piece| piece.split("\\r")) {
        joined.extend(piece.chars().filter(|it| !it.is_whitespace() && !is_unseen(*it)));
    }
    joined
}

fn is_unseen(letter: char) -> bool {
    matches!(letter, '\u{feff}' | '\u{200b}'..='\u{200d}' | '\u{2060}')
}

fn lacks(wanted: &'static str, sections: &[Section<'_>]) -> Refused {
    Refused::Lacks { wanted, found: sections.iter().map(|it| it.label.to_owned()).collect() }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// RFC 8410, section 10.3.
    const KEY: &str = "-----BEGIN PRIVATE KEY-----\n\
        MC4CAQAwBQYDK2VwBCIEINTuctv5E1hK1bbY8fdp+K06/nwoy/HU++CXqI9EdVhC\n\
        -----END PRIVATE KEY-----\n";

    fn certificate(letter: &str) -> String {
        let line = letter.repeat(LINE);
        format!("-----BEGIN CERTIFICATE-----\n{line}\n{line}\nAA==\n-----END CERTIFICATE-----\n")
    }

    #[test]
    fn a_pasted_key_is_read_as_the_one_that_was_copied() {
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
        let latin = [b"# T\xfcrk\n", KEY.as_bytes()].concat();
        assert_eq!(private_key(&latin).unwrap().as_str(), KEY);
    }

    #[test]
    fn every_certificate_is_taken_and_nothing_else() {
        let both = certificate("A") + &certificate("B");
        let bundle = format!("# roots\r\n{}{KEY}\n{}", certificate("A"), certificate("B"));
        assert_eq!(certificates(bundle.replace('\n', "\r\n").as_bytes()).unwrap(), both);
    }

    #[test]
    fn what_is_no_key_is_told_with_the_command_that_helps() {
        let section = |label: &str| KEY.replace("PRIVATE KEY", label).into_bytes();
        let old = "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES\n\nAAAA\n\
                   -----END RSA PRIVATE KEY-----\n";
        for (bytes, why) in [
            (section("ENCRYPTED PRIVATE KEY"), "openssl pkey -in FILE"),
            (old.as_bytes().to_vec(), "openssl pkey -in FILE"),
            (section("OPENSSH PRIVATE KEY"), "ssh-keygen -p -m PEM"),
            (certificate("A").into_bytes(), "no private key in PEM, but CERTIFICATE"),
            (b"".to_vec(), "no private key in PEM"),
            (KEY.as_bytes()[..60].to_vec(), "a part of the file is missing"),
            (vec![0x30, 0x82, 1, 0, 2, 1, 0], "openssl pkey -inform DER"),
            (vec![0x30, 0x82, 1, 0, 2, 1, 3], "openssl pkcs12"),
            (b"\xff\xfe-\0-\0".to_vec(), "iconv -f UTF-16"),
        ] {
            let refused = private_key(&bytes).unwrap_err().to_string();
            assert!(refused.contains(why), "{refused}");
        }
        let refused = certificates(KEY.as_bytes()).unwrap_err().to_string();
        assert_eq!(refused, "it has no certificate in PEM, but PRIVATE KEY");
        assert!(certificates(&[0x30, 0x82, 1, 0, 0x30]).unwrap_err().to_string().contains("x509"));
    }

    #[test]
    fn a_public_key_is_found_with_and_without_its_frame() {
        let pem = KEY.replace("PRIVATE", "PUBLIC");
        let base64 = pem.lines().nth(1).unwrap();
        assert_eq!(public_key(&pem).unwrap(), base64);
        assert_eq!(public_key(&format!(" {}\r\n", base64.replace('/', "/\n"))).unwrap(), base64);
        assert!(public_key(KEY).unwrap_err().to_string().contains("no public key"));
    }

    proptest! {
        #[test]
        fn any_bytes_are_read_or_refused(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
            let _ = (private_key(&bytes), certificates(&bytes));
        }

        #[test]
        fn pieces_of_pem_in_any_order_are_read_or_refused(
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
            // What is written is read as the same.
            if let Ok(pem) = key {
                prop_assert_eq!(private_key(pem.as_bytes()).unwrap().to_string(), pem);
            }
            if let Ok(pem) = certificates(text.as_bytes()) {
                prop_assert_eq!(certificates(pem.as_bytes()).unwrap(), pem);
            }
        }
    }
}
