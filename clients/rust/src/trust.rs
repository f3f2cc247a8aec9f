//! Loads trusted CA certificates and the TLS client certificate.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use files::FileErrorKind;
use files::pem::{self, SSL_CERT_FILE, SYSTEM_ROOTS};
use rustls::RootCertStore;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use zeroize::Zeroizing;

use crate::Error;

/// Builds a root store from user-supplied CA certificates. Fails if any of them is invalid.
pub(crate) fn custom_roots(ca: &[u8]) -> Result<RootCertStore, Error> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(ca, "the CA")? {
        roots
            .add(certificate)
            .map_err(|error| Error::Local(format!("the CA is not valid: {error}")))?;
    }
    Ok(roots)
}

/// Loads the system trust store.
pub(crate) fn system_roots() -> Result<RootCertStore, Error> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(system_certificates(std::env::var_os(SSL_CERT_FILE))?);
    Ok(roots)
}

fn system_certificates(named: Option<OsString>) -> Result<Vec<CertificateDer<'static>>, Error> {
    let make_error =
        |reason: String| Error::Local(format!("the system's trusted authorities: {reason}"));
    let list = match named.filter(|path| !path.is_empty()) {
        Some(path) => {
            let path = PathBuf::from(path);
            read(&path).map_err(|error| make_error(format!("{SSL_CERT_FILE}: {error}")))?
        }
        None => {
            SYSTEM_ROOTS.iter().find_map(|path| read(Path::new(path)).ok()).ok_or_else(|| {
                make_error(
                    "no CA bundle was found: specify the cluster's CA with --cacert or STRONGROOM_CACERT"
                        .into(),
                )
            })?
        }
    };
    certificates(&list, "the system's list of trusted authorities")
}

pub(crate) fn certificates(
    bytes: &[u8],
    description: &str,
) -> Result<Vec<CertificateDer<'static>>, Error> {
    let make_error = |reason: String| Error::Local(format!("{description}: {reason}"));
    let pem = pem::certificate_chain(bytes).map_err(|reason| make_error(reason.to_string()))?;
    CertificateDer::pem_slice_iter(pem.as_bytes())
        .collect::<Result<_, _>>()
        .map_err(|error| make_error(format!("it is not PEM: {error}")))
}

pub(crate) fn private_key(bytes: &[u8]) -> Result<PrivateKeyDer<'static>, Error> {
    let make_error =
        |reason: String| Error::Local(format!("the key of the client certificate: {reason}"));
    let pem = pem::private_key(bytes).map_err(|reason| make_error(reason.to_string()))?;
    PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|error| make_error(error.to_string()))
}

/// Explains why rustls rejected a client certificate.
pub(crate) fn client_certificate_error(error: &rustls::Error) -> Error {
    let reason = error.to_string();
    // rustls has no error variant for this case, so match the parser's error name in the message.
    let reason = if reason.contains("UnsupportedCertVersion") {
        "it is not an X.509 version 3 certificate: issue it again with extensions, such as `extendedKeyUsage = clientAuth`"
    } else {
        &reason
    };
    Error::Local(format!("the client certificate: {reason}"))
}

/// Reads a file and validates it with `check`, so that errors include the file name.
pub(crate) fn read_checked<T>(
    path: &Path,
    check: impl FnOnce(&[u8]) -> Result<T, FileErrorKind>,
) -> Result<Zeroizing<Vec<u8>>, Error> {
    let bytes = read(path)?;
    check(&bytes).map_err(|reason| Error::Local(reason.with_path(path).to_string()))?;
    Ok(bytes)
}

fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>, Error> {
    files::read(path).map_err(|error| Error::Local(format!("cannot read {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn x509_v1_certificate_gets_a_readable_error() {
        let certified = rcgen::generate_simple_self_signed(["old".to_owned()]).unwrap();
        let mut der = certified.cert.der().to_vec();
        let version = der.windows(5).position(|it| it == [0xa0, 3, 2, 1, 2]).unwrap();
        der[version + 4] = 0;
        let key = private_key(certified.signing_key.serialize_pem().as_bytes()).unwrap();
        let provider = rustls::crypto::aws_lc_rs::default_provider();
        let error = rustls::sign::CertifiedKey::from_der(vec![der.into()], key, &provider);
        let message = client_certificate_error(&error.unwrap_err()).to_string();
        assert!(message.contains("not an X.509 version 3 certificate"), "{message}");
    }

    #[test]
    fn ssl_cert_file_selects_the_trusted_cas() {
        let certified =
            |name: &str| rcgen::generate_simple_self_signed([name.to_owned()]).unwrap().cert;
        let one = certified("one");
        let two = certified("two");
        let folder = tempfile::tempdir().unwrap();
        let list = folder.path().join("list.pem");
        let text = format!("# ours\r\n{}\n \n{}", one.pem().replace('\n', " \r\n"), two.pem());
        std::fs::write(&list, text).unwrap();
        assert_eq!(
            system_certificates(Some(list.into())).unwrap(),
            [one.der().clone(), two.der().clone()]
        );

        let missing = system_certificates(Some(folder.path().join("missing").into()))
            .unwrap_err()
            .to_string();
        assert!(missing.contains("SSL_CERT_FILE: cannot read") && missing.contains("missing"));
    }
}
