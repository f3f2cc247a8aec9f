//! Recognizes key and certificate formats that another program must convert first.

/// The OID 1.2.840.113549.1, under which the PKCS standards are numbered.
const PKCS: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01";

/// A key or certificate file format that is recognized but not supported. Its error message
/// suggests a command to convert the file, with `FILE` standing for the path.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum ForeignFormat {
    #[error(
        "it is a PKCS#12 (PFX) file: convert it with `openssl pkcs12 -in FILE -nodes -out PEM`; add \
         -legacy if openssl reports an unsupported algorithm, and -nokeys to get only certificates"
    )]
    Pkcs12,
    #[error(
        "it is a Java keystore: convert it with `keytool -importkeystore -srckeystore FILE \
         -destkeystore P12 -deststoretype PKCS12 && openssl pkcs12 -in P12 -nodes -out PEM`"
    )]
    JavaKeystore,
    #[error(
        "it is a PKCS#7 bundle, which has certificates and no private key: extract them with \
         `openssl pkcs7 -inform {0} -in FILE -print_certs -out PEM`"
    )]
    Pkcs7(&'static str),
    #[error(
        "it is an encrypted private key: decrypt it with `openssl pkcs8 -inform DER -in FILE -out PEM`"
    )]
    EncryptedPkcs8,
    #[error(
        "it is a Windows key file: convert it with `openssl rsa -inform {0} -in FILE -out PEM`"
    )]
    Windows(&'static str),
    #[error("it is a .NET key in XML: load it with FromXmlString and save ExportPkcs8PrivateKey")]
    DotNetXml,
    #[error("it is a PuTTY key: convert it with `puttygen FILE -O private-openssh -o PEM`")]
    Putty,
    #[error(
        "it is an SSH public key, and the private key is the file without .pub; for a public RSA or \
         ECDSA key in PEM, run `ssh-keygen -e -m PKCS8 -f FILE > PEM`"
    )]
    SshPublicKey,
    #[error("it is encrypted with age: decrypt it with `age --decrypt -o PLAIN FILE`")]
    AgeEncrypted,
    #[error("it is in the OpenPGP format, which Strongroom does not read")]
    OpenPgp,
}

impl ForeignFormat {
    /// Detects a format by its magic bytes. At least six bytes must match, so that a random key is
    /// not misdetected.
    pub fn detect(bytes: &[u8]) -> Option<Self> {
        const SIGNATURES: [(&[u8], ForeignFormat); 15] = [
            (b"\xfe\xed\xfe\xed\0\0\0", ForeignFormat::JavaKeystore),
            (b"\xce\xce\xce\xce\0\0\0", ForeignFormat::JavaKeystore),
            (b"\x1e\xf1\xb5\xb0\0\0\0\0", ForeignFormat::Windows("PVK")),
            (b"\x07\x02\0\0\0\xa4\0\0RSA2", ForeignFormat::Windows("MSBLOB")),
            (b"\x07\x02\0\0\0\x24\0\0RSA2", ForeignFormat::Windows("MSBLOB")),
            (b"<RSAKeyValue>", ForeignFormat::DotNetXml),
            (b"PuTTY-User-Key-File-", ForeignFormat::Putty),
            (b"ssh-rsa AAAA", ForeignFormat::SshPublicKey),
            (b"ssh-ed25519 AAAA", ForeignFormat::SshPublicKey),
            (b"ecdsa-sha2-nistp", ForeignFormat::SshPublicKey),
            (b"age-encryption.org/", ForeignFormat::AgeEncrypted),
            (b"-----BEGIN AGE ", ForeignFormat::AgeEncrypted),
            (b"-----BEGIN PGP ", ForeignFormat::OpenPgp),
            (b"-----BEGIN PKCS7-", ForeignFormat::Pkcs7("PEM")),
            (b"-----BEGIN PKCS #7", ForeignFormat::Pkcs7("PEM")),
        ];
        let matched = SIGNATURES.iter().find(|(signature, _)| bytes.starts_with(signature));
        matched.map(|(_, format)| *format).or_else(|| Self::detect_der(bytes))
    }

    fn detect_der(bytes: &[u8]) -> Option<Self> {
        let content = enter_sequence(bytes)?;
        if pkcs_number(content) == Some(7) {
            return Some(Self::Pkcs7("DER"));
        }
        // PKCS#12 begins with its version, 3.
        if let Some(rest) = content.strip_prefix(&[2, 1, 3]) {
            return (pkcs_number(enter_sequence(rest)?)? == 7).then_some(Self::Pkcs12);
        }
        matches!(pkcs_number(enter_sequence(content)?)?, 5 | 12).then_some(Self::EncryptedPkcs8)
    }
}

/// Skips the tag and length of an ASN.1 sequence and returns the remaining bytes. The length is not
/// checked and may be indefinite.
pub(crate) fn enter_sequence(bytes: &[u8]) -> Option<&[u8]> {
    let [0x30, length @ ..=0x84, rest @ ..] = bytes else { return None };
    rest.get(usize::from(length.saturating_sub(0x80))..)
}

/// If `bytes` starts with an OID from a PKCS standard, returns that standard's number, such as 7
/// for PKCS#7.
fn pkcs_number(bytes: &[u8]) -> Option<u8> {
    let [0x06, _length, oid @ ..] = bytes else { return None };
    oid.strip_prefix(PKCS)?.first().copied()
}
