//! A certificate that one listener presents instead of the API's.

use std::sync::{Arc, PoisonError, RwLock, Weak};
use std::time::Duration;

use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

use super::{CertificateError, read};
use crate::config::TlsFiles;

const RELOAD_INTERVAL: Duration = Duration::from_secs(10);

type Shared = RwLock<Arc<CertifiedKey>>;

/// A certificate that follows its files for as long as it is in use.
#[derive(Debug)]
pub(crate) struct ListenerCertificate(Arc<Shared>);

impl ListenerCertificate {
    pub(crate) fn load(files: TlsFiles) -> Result<Self, CertificateError> {
        let shared = Arc::new(RwLock::new(Arc::new(read(&files.certificate, &files.key)?)));
        tokio::spawn(reload(files, Arc::downgrade(&shared)));
        Ok(Self(shared))
    }
}

async fn reload(files: TlsFiles, shared: Weak<Shared>) {
    let mut has_failed = false;
    loop {
        tokio::time::sleep(RELOAD_INTERVAL).await;
        let Some(shared) = shared.upgrade() else { return };
        let loaded = read(&files.certificate, &files.key);
        if let (Err(error), false) = (&loaded, has_failed) {
            tracing::warn!(%error, "the listener keeps its old certificate");
        }
        has_failed = loaded.is_err();
        if let Ok(key) = loaded {
            *shared.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(key);
        }
    }
}

impl ResolvesServerCert for ListenerCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.0.read().unwrap_or_else(PoisonError::into_inner)))
    }
}
