//! Keeps the API's TLS certificate up to date, whether the cluster issues it or it comes from
//! configured files.

use std::os::unix::fs::MetadataExt;
use std::time::{Duration, SystemTime};

use cluster_service::{CertificateManager, WarningKind, Warnings};
use futures_util::FutureExt;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::node::NodeContext;
use crate::config::TlsFiles;
use crate::secret_file;
use crate::tls::{ApiCertificate, CertificateError};

/// How often to check the configured certificate files for changes.
const RELOAD_INTERVAL: Duration = Duration::from_secs(10);

/// Loads the saved cluster-issued certificate, so that TLS works before a leader is elected.
pub(super) fn load_saved(node: &NodeContext) -> Option<String> {
    let files = node.dir.certificate();
    node.certificate.replace_from_files(&files.certificate, &files.key).ok()?;
    std::fs::read_to_string(files.certificate).ok()
}

/// Installs each certificate that the cluster issues, and saves it for the next start.
pub(super) async fn install_issued(
    certificates: CertificateManager,
    files: TlsFiles,
    certificate: ApiCertificate,
    stop: CancellationToken,
) {
    let mut issued = certificates.issued();
    loop {
        let current = issued.borrow_and_update().clone();
        if let Some(current) = current {
            let saved = secret_file::write(&files.key, current.key_pem.as_bytes())
                .and_then(|()| std::fs::write(&files.certificate, &current.chain_pem));
            if let Err(error) = saved {
                warn!(%error, "cannot save the issued certificate for the next start");
            }
            match certificate.replace(&current.chain_pem, &current.key_pem) {
                Ok(()) => certificates.mark_installed(),
                Err(why) => warn!(%why, "cannot install the issued certificate"),
            }
        }
        tokio::select! {
            () = stop.cancelled() => return,
            changed = issued.changed() => if changed.is_err() { return },
        }
    }
}

/// Loads the configured certificate and reloads it whenever its files change. Watching starts
/// immediately, because they may be renewed while the node waits to be admitted.
pub(super) fn load_and_watch(
    files: &TlsFiles,
    warnings: &Warnings,
) -> Result<ApiCertificate, CertificateError> {
    // Record the files' inodes and modification times before reading them, so that a change during
    // the read triggers a reload.
    let loaded_stamps = file_stamps(files);
    let certificate = ApiCertificate::from_files(&files.certificate, &files.key)?;
    tokio::spawn(
        reload(files.clone(), certificate.clone(), loaded_stamps, warnings.clone()).boxed(),
    );
    Ok(certificate)
}

/// The inode and modification time of the certificate and key files, used to detect changes.
type FileStamps = [Option<(u64, SystemTime)>; 2];

fn file_stamps(files: &TlsFiles) -> FileStamps {
    [&files.certificate, &files.key].map(|path| {
        let meta = std::fs::metadata(path).ok()?;
        Some((meta.ino(), meta.modified().ok()?))
    })
}

async fn reload(
    files: TlsFiles,
    certificate: ApiCertificate,
    mut loaded_stamps: FileStamps,
    warnings: Warnings,
) {
    loop {
        tokio::time::sleep(RELOAD_INTERVAL).await;
        let current = file_stamps(&files);
        if current == loaded_stamps {
            // The files on disk are the ones already loaded. This replaces any warning from a
            // failed reload, because the user may have restored the working files.
            warnings.report(WarningKind::Tls, certificate.check_expiry(wire::Time::now().0 / 1000));
            continue;
        }
        let replaced = certificate.replace_from_files(&files.certificate, &files.key);
        if replaced.is_ok() {
            loaded_stamps = current;
            info!("reloaded the TLS certificate");
        }
        // Loading can fail if only one of the certificate and key files has been renewed so far.
        // Report a warning; the next check tries again.
        warnings.report(WarningKind::Tls, replaced);
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// Replaces the certificate and key by renaming new files over them, as Kubernetes does.
    fn renew(dir: &Path, files: &TlsFiles) -> Vec<u8> {
        let generated = rcgen::generate_simple_self_signed(["n1".to_owned()]).unwrap();
        for (path, pem) in [
            (&files.certificate, generated.cert.pem()),
            (&files.key, generated.signing_key.serialize_pem()),
        ] {
            let temp_path = dir.join("aside");
            std::fs::write(&temp_path, pem).unwrap();
            std::fs::rename(&temp_path, path).unwrap();
        }
        generated.cert.der().to_vec()
    }

    #[tokio::test(start_paused = true)]
    async fn renewed_files_are_reloaded() {
        let dir = tempfile::tempdir().unwrap();
        let files =
            TlsFiles { certificate: dir.path().join("tls.crt"), key: dir.path().join("tls.key") };
        let first = renew(dir.path(), &files);
        let warnings = Warnings::default();
        let certificate = load_and_watch(&files, &warnings).unwrap();
        assert_eq!(certificate.der(), first);
        for _ in 0..2 {
            let next = renew(dir.path(), &files);
            tokio::time::sleep(RELOAD_INTERVAL + Duration::from_secs(1)).await;
            assert_eq!(certificate.der(), next);
        }
        // Without its key file, the current certificate must stay in use.
        let saved = certificate.der();
        std::fs::remove_file(&files.key).unwrap();
        tokio::time::sleep(RELOAD_INTERVAL * 2).await;
        assert_eq!(certificate.der(), saved);
        assert!(warnings.lines()[0].contains("tls.key"), "{:?}", warnings.lines());
        renew(dir.path(), &files);
        tokio::time::sleep(RELOAD_INTERVAL * 2).await;
        assert!(warnings.lines().is_empty(), "{:?}", warnings.lines());
    }
}
