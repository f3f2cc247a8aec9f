//! Reads the inputs for forming a cluster automatically (`[bootstrap]`): the nodes' shared secret,
//! the operators' signed approval for them to join, and the list of nodes, which is reloaded at
//! runtime.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use cluster_service::{AutoBootstrap, ExpectedMembers, OperatorAuthorization};
use crypto::admission::{AdmissionFileError, GrantFile, OperatorsFile};
use crypto::shared_secret::{SecretTooShort, SharedSecret};
use files::{FileErrorKind, FileReadError};
use pipeline::Environment;
use thiserror::Error;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use trust::{AdmissionGrant, Operators, Signature};
use zeroize::Zeroizing;

use crate::config::{BootstrapConfig, Config};
use crate::secret_file;

/// How often to reread the list of expected members from the configuration.
const RELOAD_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Error)]
pub(crate) enum BootstrapFileError {
    #[error("bootstrap.{key} {}: {source}", path.display())]
    File { key: &'static str, path: PathBuf, source: FileErrorKind },
    #[error("{}: {source}", path.display())]
    Secret { path: PathBuf, source: SecretTooShort },
    #[error("{}: {source}", path.display())]
    Operators { path: PathBuf, source: AdmissionFileError },
}

/// Loads all files referenced by the `[bootstrap]` section.
pub(super) fn read(
    bootstrap: &BootstrapConfig,
    expected: watch::Receiver<ExpectedMembers>,
    environment: &Environment,
) -> Result<Arc<AutoBootstrap>, BootstrapFileError> {
    let path = &bootstrap.secret_file;
    let text = file("secret_file", path)?;
    let secret = SharedSecret::parse(&text)
        .map_err(|source| BootstrapFileError::Secret { path: path.clone(), source })?;
    let authorized = match &bootstrap.operators {
        None => None,
        Some(files) => {
            let to_error = |path: &Path| {
                let path = path.to_path_buf();
                move |source| BootstrapFileError::Operators { path, source }
            };
            let operators = &files.operators_file;
            let grant = &files.grant_file;
            let OperatorsFile { threshold, operators: keys } =
                OperatorsFile::parse(&file("operators_file", operators)?)
                    .map_err(to_error(operators))?;
            let GrantFile { statement, signatures, names, names_signatures } =
                GrantFile::parse(&file("grant_file", grant)?).map_err(to_error(grant))?;
            let [signatures, names_signatures] = [signatures, names_signatures]
                .map(|all| all.into_iter().map(|(by, bytes)| Signature { by, bytes }).collect());
            Some(OperatorAuthorization {
                operators: Operators { keys, threshold },
                grant: AdmissionGrant { statement, signatures },
                names,
                names_signatures,
            })
        }
    };
    Ok(Arc::new(AutoBootstrap::new(secret, expected, authorized, environment.clone())))
}

fn file(key: &'static str, path: &Path) -> Result<Zeroizing<String>, BootstrapFileError> {
    files::read_text(path).map_err(|FileReadError { path, kind }| BootstrapFileError::File {
        key,
        path,
        source: kind,
    })
}

/// Watches the configuration file, so that the expected members can change without a restart.
pub(super) async fn watch_expected_members(
    config: Config,
    expected: watch::Sender<ExpectedMembers>,
    stop: CancellationToken,
) {
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(RELOAD_INTERVAL) => {}
        }
        // Ignore an invalid or half-written configuration file.
        let Ok(fresh) = Config::read(&config.file) else { continue };
        let Some(bootstrap) = fresh.bootstrap else { continue };
        expected.send_if_modified(|known| {
            let changed = *known != bootstrap.expect;
            if changed {
                tracing::info!(expected = ?bootstrap.expect.keys(), "the list of expected members changed");
                *known = bootstrap.expect;
            }
            changed
        });
    }
}

/// Writes the bootstrap token to the configured file. An existing file keeps its mode and owner,
/// which may have been set up for another user to read it.
pub(super) fn write_token(token: &str, path: &Path) -> Result<(), BootstrapFileError> {
    let write = || {
        if !path.exists() {
            return secret_file::write(path, token.as_bytes());
        }
        let mut file = fs::OpenOptions::new().write(true).truncate(true).open(path)?;
        io::Write::write_all(&mut file, token.as_bytes())?;
        file.sync_all()
    };
    let key = "token_file";
    let path = path.to_path_buf();
    write().map_err(|error| BootstrapFileError::File {
        key,
        path: path.clone(),
        source: error.into(),
    })
}
