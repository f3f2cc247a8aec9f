//! Loads the trusted authorities and the client certificate.

use std::io;
use std::path::Path;
use std::sync::Arc;

use files::{FileErrorKind, pem};
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use crate::config::{Config, Roots, invalid, read_private};
use crate::error::Result;
use crate::fork::without_fork;

pub(super) fn load(config: &Config) -> Result<Arc<ClientConfig>> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(match &config.roots {
        Roots::Pem(text) => certificates(text.as_bytes())
            .map_err(|reason| invalid(format!("`cacert`: {reason}")))?,
        Roots::File(path) => certificate_file(path)?,
        Roots::System => pem::SYSTEM_ROOTS
            .iter()
            .find_map(|path| certificate_file(Path::new(path)).ok())
            .ok_or_else(|| invalid("the system has no CA bundle: set `cacert`"))?,
    });
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(invalid)?
        .with_root_certificates(roots);
    let mut tls = match &config.client_certificate {
        None => builder.with_no_client_auth(),
        Some((certificate, key_file)) => {
            let chain = certificate_file(certificate)?;
            let key = pem::private_key(&read_private(key_file)?)
                .map_err(|reason| invalid(reason.with_path(key_file)))?;
            let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(invalid)?;
            without_fork(|| builder.with_client_auth_cert(chain, key))
                .map_err(|error| invalid(format!("{}: {error}", certificate.display())))?
        }
    };
    tls.alpn_protocols = vec![b"http/1.1".to_vec()];
    // A parent and its children must not resume the same TLS session.
    tls.resumption = rustls::client::Resumption::disabled();
    Ok(Arc::new(tls))
}

/// Whether a node's certificate is not trusted, which a retry would not change.
pub(super) fn is_rejection(error: &io::Error) -> bool {
    let tls = error.get_ref().and_then(|inner| inner.downcast_ref());
    matches!(tls, Some(rustls::Error::InvalidCertificate(_)))
}

fn certificate_file(path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let bytes = files::read(path).map_err(|error| invalid(format!("cannot read {error}")))?;
    certificates(&bytes).map_err(|reason| invalid(reason.with_path(path)))
}

fn certificates(bytes: &[u8]) -> std::result::Result<Vec<CertificateDer<'static>>, FileErrorKind> {
    Ok(CertificateDer::pem_slice_iter(pem::certificate_chain(bytes)?.as_bytes())
        .flatten()
        .collect())
}
