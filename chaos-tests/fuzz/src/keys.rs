//! Fuzz targets for the key and certificate formats that users can import.

use crypto::SecretBytes;
use crypto::key::{Key, PublicKey, SigningInput, file, spki_from_pem};
use crypto::sign::OperatorKey;
use crypto::x509::{self, Chain, Subject};
use model_types::{Algorithm, CertificateUsage, Encoding, KeyFormat, SubjectName, SubjectRules};

pub(crate) fn secret(bytes: &[u8]) -> SecretBytes {
    SecretBytes::from_zeroizing(bytes.to_vec().into())
}

fn asymmetric_algorithms() -> impl Iterator<Item = Algorithm> {
    Algorithm::ALL.iter().copied().filter(|algorithm| algorithm.has_public_key())
}

/// Parses the input as a DER private key of each algorithm, and as a DER certificate chain.
pub(crate) fn der(bytes: &[u8]) -> bool {
    let material = secret(bytes);
    let keys =
        asymmetric_algorithms().filter_map(|algorithm| Key::import(algorithm, &material).ok());
    let keys = keys.inspect(|key| {
        key.public().expect("an imported key can be used");
        let exported = key.export(KeyFormat::Pkcs8).expect("an imported key can be exported");
        let reparsed =
            Key::import(key.algorithm(), &exported).expect("an exported key can be imported");
        assert!(reparsed.stored().ct_eq(key.stored()));
    });
    (keys.count() > 0) | Chain::parse_der(bytes).inspect(assert_pem_round_trip).is_ok()
}

/// Parses the input as a PEM file, in any supported text encoding.
pub(crate) fn pem(bytes: &[u8]) -> bool {
    let is_known = files::pem::certificates(bytes).is_ok() | files::pem::private_key(bytes).is_ok();
    let Ok(text) = files::decode_text(bytes) else { return is_known };
    is_known
        | files::pem::public_key(&text).is_ok()
        | spki_from_pem(&text).is_some()
        | OperatorKey::from_pem(&text).is_ok()
        | Chain::parse_pem(&text).inspect(assert_pem_round_trip).is_ok()
}

/// Parses the fuzz input as an OpenSSH, DER, JWK or age key file. If that yields an asymmetric key,
/// `Key::import` must accept it too.
pub(crate) fn key_file(bytes: &[u8]) -> bool {
    let text = files::decode_text(bytes).unwrap_or_default();
    let pem = files::pem::decoded_private_keys(bytes);
    let binary = pem.as_ref().map_or(bytes, |keys| &keys[0]);
    let decoded = file::from_openssh(binary)
        .or_else(|| file::from_der(binary))
        .or_else(|| file::from_jwk(&text));
    let Ok(key) = decoded.unwrap_or_else(|| file::from_age(text.trim())) else { return false };
    if let Some(algorithm) = key.algorithm.filter(|it| it.has_public_key()) {
        Key::import(algorithm, &key.material).expect("a converted key can be imported");
    }
    true
}

fn assert_pem_round_trip(chain: &Chain) {
    assert_eq!(&Chain::parse_pem(&chain.pem()).expect("generated PEM parses"), chain);
}

/// Parses the input as a `SubjectPublicKeyInfo` and runs every public-key operation on it, because
/// the key bytes are only parsed on use.
pub(crate) fn public_key(bytes: &[u8]) -> bool {
    let keys =
        asymmetric_algorithms().filter_map(|it| Some((it, PublicKey::from_spki(it, bytes)?)));
    let keys = keys.inspect(|(algorithm, key)| {
        assert_eq!(spki_from_pem(&key.pem()).as_deref(), Some(bytes), "DER has one form");
        assert!(key.jwk().contains_key("kty"));
        for scheme in algorithm.signing_schemes() {
            for encoding in Encoding::ALL {
                // Use the public key's own bytes as a fuzzed signature. Only panics matter: the
                // result is ignored, because with a weak key even such a signature may be valid.
                let _ = key.verify(*scheme, SigningInput::Message(b""), b"", *encoding, key.raw());
            }
        }
        for scheme in algorithm.wrapping_schemes() {
            drop(key.wrap(*scheme, b"", &secret(&[7; 32])));
        }
        drop(key.encapsulate());
    });
    keys.count() > 0
}

/// Parses the first line as a distinguished name and the other lines as alternative names. A
/// certificate with these names must be readable by a separate parser.
pub(crate) fn subject(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let (name, alternatives) = text.split_once('\n').unwrap_or((&text, ""));
    let alternatives: Vec<_> = alternatives.lines().map(str::to_owned).collect();
    let Ok(subject) = Subject::parse(name, &alternatives) else { return false };
    let key = Key::new(Algorithm::Ed25519, secret(&[7; 32]));
    let public = key.public().expect("every seed is a key");
    let certificate =
        x509::self_signed(&public, model_types::Purpose::SignVerify, &subject, 0..1, false)
            .and_then(|certificate| certificate.signed_pem(&key))
            .expect("a parsed subject can be signed");
    Chain::parse_pem(&certificate).expect("a generated certificate parses");
    true
}

pub(crate) fn vault_backup(bytes: &[u8]) -> bool {
    file::VaultBackup::from_json(bytes).is_ok()
}

/// Parses the input as a certificate request or a certificate in DER, as a CA does.
pub(crate) fn certificate_request(bytes: &[u8]) -> bool {
    let request = x509::CertificateRequest::parse_der(bytes).inspect(|request| {
        let pem = x509::request_pem("", bytes).expect("a request can be encoded");
        assert_eq!(x509::CertificateRequest::parse_pem(&pem).unwrap().names, request.names);
    });
    let certificate =
        x509::CertificateFacts::parse(bytes).inspect(|(facts, _)| apply_limits(&facts.limits));
    request.is_ok() | certificate.is_some_and(|(facts, _)| facts.has_issued(bytes))
}

/// Compares a name of each form with a certificate's name constraints, which are interpreted only
/// then. A name may be rejected only if the certificate has a limit to show for it.
fn apply_limits(limits: &x509::IssuerLimits) {
    let has_limits = !limits.entries().is_empty();
    for text in ["*.shop.example", "10.0.0.1", "::1", "spiffe://a.shop.example/b", "a@shop.example"]
    {
        let name = SubjectName::parse(text).expect("the names are valid");
        let holder = x509::Holder::EndEntity {
            common_name: Some(&name),
            names: std::slice::from_ref(&name),
            usages: &[CertificateUsage::Server],
            rules: &SubjectRules::default(),
        };
        assert!(limits.violation(&holder).is_none() || has_limits);
    }
}

/// Parses the input as a name in a certificate. Its canonical form must not change again.
pub(crate) fn certificate_name(bytes: &[u8]) -> bool {
    let Ok(Ok(name)) = str::from_utf8(bytes).map(SubjectName::parse) else { return false };
    let text = name.to_string();
    assert!(text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b','), "{text}");
    assert_eq!(SubjectName::parse(&text), Ok(name));
    true
}
