//! Checks the local files that a running node would need to start again: its configuration, token,
//! PIN, `node.json` and certificates. The seal has its own monitor.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use cluster_service::{WarningKind, Warnings};
use crypto::sha256;
use hsm::{OpenError, PinSource, read_pin};
use rustix::fs::{Access, access};
use rustix::io::Errno;
use secrecy::ExposeSecret;
use thiserror::Error;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::{CHECK_INTERVAL, pin};
use crate::config::{Config, ConfigError, Token};
use crate::data_dir::{self, DataDirError};
use crate::socket::bind_socket;
use crate::tls::{self, CertificateError};

/// Shorter than the time after which `drain` takes the server for a dead one.
const CHECK_TIMEOUT: Duration = Duration::from_secs(8);

#[derive(Debug, Error)]
pub(crate) enum FileProblem {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("`name`, `data_dir` and `arbiter` in [node] must stay as they were at the start")]
    OtherNode,
    #[error("[hsm.seal] was added, but an existing token cannot be sealed")]
    NewSeal,
    /// The chart seals a release in this way: each node starts with a new token, and joins again.
    #[error("[hsm.seal] was added with a new `hsm.path`, so the node must join the cluster again")]
    NewSealedToken,
    /// The configured token does not open. `is_in_use` says whether the node is running with it.
    #[error("{}", describe(error))]
    Token { error: OpenError, is_in_use: bool },
    #[error(
        "the PIN file or [hsm] has changed since the node logged in: run `strongroom hsm probe` \
         on the node to verify it"
    )]
    UnverifiedLogin,
    #[error("`hsm.path` has the token of another node")]
    OtherToken,
    #[error("`node.format_max` must be at least {0}, which is the cluster's format")]
    FormatMax(u16),
    #[error(transparent)]
    NodeFile(#[from] DataDirError),
    #[error("`log.file`, {}, cannot be written", .0.display())]
    LogFile(PathBuf),
    #[error("{0} and {1} must listen on different ports")]
    SharedPort(&'static str, &'static str),
    #[error("it cannot listen on {0}: {1}")]
    Listener(SocketAddr, std::io::Error),
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    #[error("its files could not be read within {CHECK_TIMEOUT:?}")]
    Timeout,
}

impl FileProblem {
    /// Whether the next start is certain to fail. Other problems may be false alarms, because a new
    /// configuration can use settings or files that only the next release, pod or systemd unit has.
    pub(crate) fn is_certain(&self) -> bool {
        match self {
            Self::Token { is_in_use, .. } => *is_in_use,
            Self::OtherNode
            | Self::NewSeal
            | Self::OtherToken
            | Self::FormatMax(_)
            | Self::NodeFile(_)
            | Self::SharedPort(..) => true,
            Self::Config(_)
            | Self::NewSealedToken
            | Self::UnverifiedLogin
            | Self::LogFile(_)
            | Self::Listener(..)
            | Self::Certificate(_)
            | Self::Timeout => false,
        }
    }
}

fn describe(error: &OpenError) -> String {
    if *error == OpenError::WrongPin {
        "the PIN file does not open the token in `hsm.path`".into()
    } else {
        error.to_string()
    }
}

pub(crate) struct FileMonitor {
    started_with: Config,
    token_serial: String,
    /// The cluster's state format, or 0 until the node is a member.
    format: AtomicU16,
    /// The [`login_digest`] that a PKCS#11 token is known to accept. The monitor never logs in,
    /// because a wrong PIN on several nodes would lock a token that they share.
    accepted_login: Mutex<Option<[u8; 32]>>,
    warnings: Warnings,
}

impl FileMonitor {
    /// Checks regularly until the process exits. Call this once the token is open.
    pub(crate) fn start(config: &Config, token_serial: String, warnings: Warnings) -> Arc<Self> {
        let accepted_login = Mutex::new(login_digest(&config.hsm.token).unwrap_or_default());
        let monitor = Arc::new(Self {
            started_with: config.clone(),
            token_serial,
            format: 0.into(),
            accepted_login,
            warnings,
        });
        let task = Arc::clone(&monitor);
        tokio::spawn(async move {
            loop {
                sleep(CHECK_INTERVAL.duration()).await;
                drop(task.check().await);
            }
        });
        monitor
    }

    pub(crate) fn set_format(&self, format: u16) {
        self.format.store(format, Ordering::Relaxed);
    }

    /// Records that `hsm probe` has logged in with the settings that have this [`login_digest`].
    pub(crate) async fn accept_login(self: &Arc<Self>, digest: [u8; 32]) {
        *self.accepted_login.lock().unwrap_or_else(PoisonError::into_inner) = Some(digest);
        drop(self.check().await);
    }

    /// Checks now, and updates the warning.
    pub(crate) async fn check(self: &Arc<Self>) -> Result<(), FileProblem> {
        let monitor = Arc::clone(self);
        let checked = timeout(CHECK_TIMEOUT, spawn_blocking(move || monitor.read_files())).await;
        let result = checked.ok().and_then(Result::ok).unwrap_or(Err(FileProblem::Timeout));
        let warning = result.as_ref().copied();
        let warning = warning.map_err(|error| format!("the node may not start again: {error}"));
        self.warnings.report(WarningKind::Restart, warning);
        result
    }

    fn read_files(&self) -> Result<(), FileProblem> {
        let old = &self.started_with;
        // A pipe can be read only once.
        let is_pipe = old.file.metadata().is_ok_and(|file| !file.is_file() && !file.is_dir());
        let new = if is_pipe { old.clone() } else { Config::read(&old.file)? };
        if new.name != old.name
            || new.data_dir != old.data_dir
            || new.is_arbiter() != old.is_arbiter()
        {
            return Err(FileProblem::OtherNode);
        }
        let format = self.format.load(Ordering::Relaxed);
        if new.format_max < format {
            return Err(FileProblem::FormatMax(format));
        }
        data_dir::check_node_file(&new.data_dir, &new.name)?;
        let unusable =
            |error| FileProblem::Token { error, is_in_use: new.hsm.token == old.hsm.token };
        match &new.hsm.token {
            _ if old.hsm.token.seal_kind().is_some() => {}
            Token::Sealed { path, .. } => {
                let is_in_use =
                    matches!(&old.hsm.token, Token::Embedded { path: used, .. } if used == path);
                return Err(if is_in_use {
                    FileProblem::NewSeal
                } else {
                    FileProblem::NewSealedToken
                });
            }
            Token::Embedded { path, pin_file, own_pin_file } => {
                let serial = pin::check_files(path, pin_file, own_pin_file.as_deref());
                if serial.map_err(unusable)? != self.token_serial {
                    return Err(FileProblem::OtherToken);
                }
            }
            token @ Token::Pkcs11 { .. } => {
                let digest = login_digest(token).map_err(unusable)?;
                if digest != *self.accepted_login.lock().unwrap_or_else(PoisonError::into_inner) {
                    return Err(FileProblem::UnverifiedLogin);
                }
            }
        }
        check_listeners(old, &new)?;
        if let Some(file) = new.log.file.as_ref().filter(|file| !is_writable(file)) {
            return Err(FileProblem::LogFile(file.clone()));
        }
        Ok(tls::check_files(&new)?)
    }
}

/// Ignores a read-only file system, because the node's next systemd unit may make it writable.
fn is_writable(file: &Path) -> bool {
    let existing = if file.exists() { file.to_owned() } else { file.with_file_name(".") };
    !file.is_dir() && matches!(access(existing, Access::WRITE_OK), Ok(()) | Err(Errno::ROFS))
}

/// Tries the ports that the node does not hold already.
fn check_listeners(old: &Config, new: &Config) -> Result<(), FileProblem> {
    if let Some([first, second]) = new.listeners_on_one_port() {
        return Err(FileProblem::SharedPort(first, second));
    }
    let held = old.listeners();
    for (_, address) in new.listeners() {
        if held.iter().all(|(_, held)| held.port() != address.port()) {
            bind_socket(address).map_err(|error| FileProblem::Listener(address, error))?;
        }
    }
    Ok(())
}

/// Identifies a PKCS#11 token together with its PIN, or returns `None` for an embedded token. Fails
/// if a file for the login is missing.
pub(crate) fn login_digest(token: &Token) -> Result<Option<[u8; 32]>, OpenError> {
    let Token::Pkcs11 { module, token_label, serial, pin, .. } = token else { return Ok(None) };
    // The loader searches for a module that is given only by its name.
    if module.is_absolute() && !module.exists() {
        return Err(OpenError::Unusable { reason: format!("{} is missing", module.display()) });
    }
    let pin = match pin {
        PinSource::File(path) => sha256(read_pin(path)?.expose_secret().as_bytes()),
        PinSource::Protected => [0; 32],
    };
    let target = sha256(format!("{} {token_label} {serial:?}", module.display()).as_bytes());
    Ok(Some(sha256([target, pin].as_flattened())))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::net::TcpListener;

    use super::*;

    /// No module is loaded, so any file can stand in for one.
    #[tokio::test]
    async fn a_changed_pkcs11_login_is_unverified_until_a_probe_accepts_it() {
        let dir = tempfile::tempdir().unwrap();
        let [file, module, pin] = ["node.toml", "module", "pin"].map(|name| dir.path().join(name));
        let text = format!(
            "node = {{ name = 'n1', data_dir = '{}' }}\n\
             api.listen = '127.0.0.1:1'\npeers.listen = '127.0.0.1:2'\n\
             admin.listen = '127.0.0.1:3'\n\
             hsm = {{ kind = 'pkcs11', module = '{}', token_label = 'a', pin_file = '{}' }}",
            dir.path().display(),
            module.display(),
            pin.display()
        );
        fs::write(&file, &text).unwrap();
        fs::write(&module, "").unwrap();
        fs::write(&pin, "1234").unwrap();
        let config = Config::read(&file).unwrap();
        let warnings = Warnings::default();
        let monitor = FileMonitor::start(&config, String::new(), warnings.clone());

        fs::write(&pin, "1234\n").unwrap();
        monitor.check().await.unwrap();
        fs::write(&pin, "4321").unwrap();
        assert!(!monitor.check().await.unwrap_err().is_certain());
        assert!(warnings.lines().concat().contains("hsm probe"));
        monitor.accept_login(login_digest(&config.hsm.token).unwrap().unwrap()).await;
        assert!(warnings.lines().is_empty());

        fs::write(&file, text.replace("'a'", "'b'")).unwrap();
        assert!(matches!(monitor.check().await, Err(FileProblem::UnverifiedLogin)));
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let taken = taken.local_addr().unwrap().to_string();
        monitor.set_format(8);
        for (changed, cause, is_certain) in [
            (text.replace("name =", "format_max = 7, name ="), "at least 8", true),
            (text.replace("127.0.0.1:3", "0.0.0.0:2"), "different ports", true),
            (text.replace("127.0.0.1:3", &taken), "cannot listen", false),
            (format!("{text}\nlog.file = '/missing/folder/log'"), "`log.file`", false),
            (format!("{text}\nlog.file = '/'"), "`log.file`", false),
        ] {
            fs::write(&file, changed).unwrap();
            let problem = monitor.check().await.unwrap_err();
            assert!(problem.to_string().contains(cause), "{problem}");
            assert_eq!(problem.is_certain(), is_certain, "{problem}");
        }
        fs::write(&file, &text).unwrap();
        let certain_problem = async || {
            monitor.check().await.err().filter(FileProblem::is_certain).unwrap().to_string()
        };
        let replica = dir.path().join("replica");
        fs::create_dir(&replica).unwrap();
        assert!(certain_problem().await.contains("node.json"));
        fs::remove_dir(replica).unwrap();
        for needed in [pin, module] {
            fs::remove_file(&needed).unwrap();
            assert!(certain_problem().await.contains(needed.to_str().unwrap()));
        }
    }
}
