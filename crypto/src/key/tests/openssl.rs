//! Interoperability tests with the `openssl` command, for the algorithms that OpenSSL 3.0 supports.

use std::fmt;

use model_types::{Algorithm, Encoding, Family, KeyFormat, Scheme};
use tempfile::NamedTempFile;

use super::{bytes, key, keys, openssl, plain};
use crate::key::{Key, SigningInput};

pub(crate) fn known_to_openssl() -> impl Iterator<Item = (Algorithm, &'static Key)> {
    keys().filter(|(algorithm, _)| {
        matches!(algorithm.family(), Family::Rsa | Family::Ecdsa | Family::EdDsa | Family::Ecdh)
    })
}

/// A temporary file that displays as its path, for use in command lines.
pub(crate) struct TempFile(NamedTempFile);

impl TempFile {
    pub(crate) fn with_content(content: impl AsRef<[u8]>) -> Self {
        let file = NamedTempFile::new().unwrap();
        std::fs::write(&file, content).unwrap();
        Self(file)
    }

    fn private(key: &Key) -> Self {
        Self::with_content(crate::encoding::pem::encode(
            "PRIVATE KEY",
            &plain(&key.export(KeyFormat::Pkcs8).unwrap()),
        ))
    }
}

impl fmt::Display for TempFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.path().display().fmt(f)
    }
}

/// The name of the hash of a scheme, as OpenSSL writes it.
fn hash(scheme: Scheme) -> &'static str {
    scheme.as_str().rsplit('-').next().unwrap()
}

#[test]
fn keys_interoperate_with_openssl() {
    for (algorithm, key) in known_to_openssl() {
        let private = TempFile::private(key);
        let public = openssl(&format!("pkey -in {private} -pubout"), b"");
        assert_eq!(String::from_utf8(public).unwrap(), key.public().unwrap().pem(), "{algorithm}");
    }
    for (algorithm, options) in [
        (Algorithm::Rsa2048, "RSA -pkeyopt rsa_keygen_bits:2048"),
        (Algorithm::EcdsaP256, "EC -pkeyopt ec_paramgen_curve:P-256"),
        (Algorithm::EcdhP384, "EC -pkeyopt ec_paramgen_curve:P-384"),
        (Algorithm::EcdsaP521, "EC -pkeyopt ec_paramgen_curve:P-521"),
        (Algorithm::EcdsaSecp256k1, "EC -pkeyopt ec_paramgen_curve:secp256k1"),
        (Algorithm::Ed25519, "ED25519"),
        (Algorithm::X25519, "X25519"),
    ] {
        let private = openssl(&format!("genpkey -algorithm {options}"), b"");
        let pkcs8 = openssl("pkcs8 -topk8 -nocrypt -outform DER", &private);
        let public = Key::import(algorithm, &bytes(&pkcs8)).unwrap().public().unwrap();
        assert_eq!(public.spki(), openssl("pkey -pubout -outform DER", &private), "{algorithm}");
    }
}

#[test]
fn signatures_interoperate_with_openssl() {
    let (message, input) = (TempFile::with_content("message"), SigningInput::Message(b"message"));
    let mut schemes = 0;
    for (algorithm, key) in known_to_openssl() {
        let private = TempFile::private(key);
        for &scheme in algorithm.signing_schemes() {
            let options = match scheme.as_str() {
                "ed25519ph" => continue,
                "ed25519" => String::new(),
                name if name.contains("pss") => format!(
                    "-digest {} -pkeyopt rsa_padding_mode:pss -pkeyopt rsa_pss_saltlen:digest",
                    hash(scheme)
                ),
                _ => format!("-digest {}", hash(scheme)),
            };
            let command = format!("pkeyutl -inkey {private} -rawin -in {message} {options}");
            let ours = TempFile::with_content(key.sign(scheme, input, b"", Encoding::Der).unwrap());
            openssl(&format!("{command} -verify -sigfile {ours}"), b"");
            let theirs = openssl(&format!("{command} -sign"), b"");
            let public = key.public().unwrap();
            assert!(
                public.verify(scheme, input, b"", Encoding::Der, &theirs),
                "{algorithm} {scheme}"
            );
            schemes += 1;
        }
    }
    assert_eq!(schemes, 3 * 6 + 4 * 3 + 1);
}

fn oaep(key: &Key, scheme: Scheme, direction: &str, input: &[u8]) -> Vec<u8> {
    let private = TempFile::private(key);
    let hash = hash(scheme);
    let options = format!("-pkeyopt rsa_padding_mode:oaep -pkeyopt rsa_oaep_md:{hash}");
    openssl(&format!("pkeyutl {direction} -inkey {private} {options}"), input)
}

#[test]
fn oaep_interoperates_with_openssl() {
    let key = key(Algorithm::Rsa2048);
    for &scheme in Algorithm::Rsa2048.encryption_schemes() {
        let ours = key.public().unwrap().encrypt_oaep(scheme, b"plain").unwrap();
        assert_eq!(oaep(key, scheme, "-decrypt", &ours), b"plain");
        let theirs = oaep(key, scheme, "-encrypt", b"plain");
        assert_eq!(plain(&key.decrypt_oaep(scheme, &theirs).unwrap()), b"plain");
    }
}

#[test]
fn oaep_with_a_label_and_another_mask_hash_interoperates_with_openssl() {
    use model_types::HashFunction::{Sha1, Sha384};
    let key = key(Algorithm::Rsa2048);
    let options = crate::key::OaepOptions { hash: Sha384, mask_hash: Sha1, label: vec![1, 2] };
    let private = TempFile::private(key);
    let settings = ["padding_mode:oaep", "oaep_md:sha384", "mgf1_md:sha1", "oaep_label:0102"];
    let settings = settings.map(|setting| format!(" -pkeyopt rsa_{setting}")).concat();
    let run = |direction, input| {
        openssl(&format!("pkeyutl {direction} -inkey {private}{settings}"), input)
    };
    let public = key.public().unwrap();
    let ours = public.encrypt_oaep_with(&options, &[7; 158]).unwrap();
    assert_eq!(run("-decrypt", &ours), [7; 158]);
    assert!(public.encrypt_oaep_with(&options, &[7; 159]).unwrap_err().to_string().contains("158"));
    let theirs = run("-encrypt", b"plain");
    assert_eq!(plain(&key.decrypt_oaep_with(&options, &theirs).unwrap()), b"plain");
    let unlabelled = crate::key::OaepOptions { label: Vec::new(), ..options };
    assert!(key.decrypt_oaep_with(&unlabelled, &theirs).is_err());
}

#[test]
fn rsa_aes_kwp_is_an_oaep_block_and_then_rfc_5649() {
    let key = key(Algorithm::Rsa2048);
    let material = [7; 100];
    for (scheme, padding) in
        [(Scheme::RsaAesKwp, Scheme::RsaOaepSha256), (Scheme::RsaAesKwpSha1, Scheme::RsaOaepSha1)]
    {
        let ours = key.wrap(scheme, b"", &bytes(&material)).unwrap();
        let aes = oaep(key, padding, "-decrypt", &ours[..256]);
        let wrap = format!("enc -id-aes256-wrap-pad -iv A65959A6 -K {}", hex::encode(&aes));
        let wrapped = openssl(&wrap, &material);
        assert_eq!(wrapped, ours[256..]);
        let theirs = [oaep(key, padding, "-encrypt", &aes), wrapped].concat();
        assert_eq!(plain(&key.unwrap(scheme, b"", &theirs).unwrap()), material);
    }
}
