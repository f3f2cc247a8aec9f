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
use serde::{Deserialize, Serialize};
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
    /// The chart moves a release to a seal or an HSM in this way.
    #[error("[hsm] names another token, so the node must join the cluster again")]
    NewToken,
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
    #[error("`audit.dir`, {}, cannot be created or written", .0.display())]
    AuditFolder(PathBuf),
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
            | Self::NewToken
            | Self::AuditFolder(_)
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

/// A login that a PKCS#11 token is known to accept.
#[derive(Deserialize, Serialize)]
pub(crate) struct AcceptedLogin {
    /// See [`login_digest`].
    pub(crate) digest: [u8; 32],
    /// The serial number of the token.
    pub(crate) serial: String,
}

pub(crate) struct FileMonitor {
    started_with: Config,
    token_serial: String,
    /// The cluster's state format, or 0 until the node is a member.
    format: AtomicU16,
    /// The monitor never logs in to a PKCS#11 token, because a wrong PIN on several nodes would lock a token that they share.
    accepted_login: Mutex<Option<AcceptedLogin>>,
    warnings: Warnings,
}

impl FileMonitor {
    /// Checks regularly until the process exits. Call this once the token is open.
    pub(crate) fn start(config: &Config, token_serial: String, warnings: Warnings) -> Arc<Self> {
        let digest = login_digest(&config.hsm.token).unwrap_or_default();
        let login = digest.map(|digest| AcceptedLogin { digest, serial: token_serial.clone() });
        let accepted_login = Mutex::new(login);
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

    /// Records that `hsm probe` has logged in.
    pub(crate) async fn accept_login(self: &Arc<Self>, login: AcceptedLogin) {
        *self.accepted_login.lock().unwrap_or_else(PoisonError::into_inner) = Some(login);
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
        self.check_token(&new.hsm.token)?;
        check_listeners(old, &new)?;
        if let Some(file) = new.log.file.as_ref().filter(|file| !is_writable(file)) {
            return Err(FileProblem::LogFile(file.clone()));
        }
        if let Some(folder) = new.audit.dir.as_ref().filter(|folder| !can_create_in(folder)) {
            return Err(FileProblem::AuditFolder(folder.clone()));
        }
        Ok(tls::check_files(&new)?)
    }

    fn check_token(&self, new: &Token) -> Result<(), FileProblem> {
        match (&self.started_with.hsm.token, new) {
            // The seal's monitor checks this token.
            (Token::Sealed { .. }, Token::Sealed { .. }) => Ok(()),
            (Token::Embedded { path: used, .. }, Token::Sealed { path, .. }) if used == path => {
                Err(FileProblem::NewSeal)
            }
            (
                Token::Embedded { path: used, pin_file: used_pin, own_pin_file: used_own },
                Token::Embedded { path, pin_file, own_pin_file },
            ) => {
                let is_in_use = used == path
                    && used_pin == pin_file
                    && (own_pin_file.is_none() || used_own == own_pin_file);
                let serial = pin::check_files(path, pin_file, own_pin_file.as_deref())
                    .map_err(|error| FileProblem::Token { error, is_in_use })?;
                if serial == self.token_serial { Ok(()) } else { Err(FileProblem::OtherToken) }
            }
            (old @ Token::Pkcs11 { .. }, Token::Pkcs11 { .. }) => {
                let digest = login_digest(new)
                    .map_err(|error| FileProblem::Token { error, is_in_use: old == new })?;
                let accepted = self.accepted_login.lock().unwrap_or_else(PoisonError::into_inner);
                match accepted.as_ref().filter(|login| Some(login.digest) == digest) {
                    None => Err(FileProblem::UnverifiedLogin),
                    Some(login) if login.serial != self.token_serial => Err(FileProblem::NewToken),
                    Some(_) => Ok(()),
                }
            }
            _ => Err(FileProblem::NewToken),
        }
    }
}

fn is_writable(file: &Path) -> bool {
    let existing = if file.exists() { file.to_owned() } else { file.with_file_name(".") };
    !file.is_dir() && may_write(&existing)
}

/// Whether the folder, or else the nearest one above it, can get new entries.
fn can_create_in(folder: &Path) -> bool {
    let existing = folder.ancestors().find(|path| path.exists()).unwrap_or(Path::new("."));
    existing.is_dir() && may_write(existing)
}

/// Ignores a read-only file system, because the node's next systemd unit may make it writable.
fn may_write(path: &Path) -> bool {
    matches!(access(path, Access::WRITE_OK), Ok(()) | Err(Errno::ROFS))
}

/// Tries to bind each address.
fn check_listeners(old: &Config, new: &Config) -> Result<(), FileProblem> {
    if let Some([first, second]) = new.listeners_on_one_port() {
        return Err(FileProblem::SharedPort(first, second));
    }
    let held = old.listeners();
    for (_, address) in new.listeners() {
        let is_held = held.iter().any(|(_, held)| {
            held.port() == address.port()
                && (*held == address || held.ip().is_unspecified() || address.ip().is_unspecified())
        });
        // Any free port shows whether the host has the address.
        let tried = if is_held { SocketAddr::new(address.ip(), 0) } else { address };
        bind_socket(tried).map_err(|error| FileProblem::Listener(address, error))?;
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
        let digest = login_digest(&config.hsm.token).unwrap().unwrap();
        monitor.accept_login(AcceptedLogin { digest, serial: "other".into() }).await;
        assert!(matches!(monitor.check().await, Err(FileProblem::NewToken)));
        monitor.accept_login(AcceptedLogin { digest, serial: String::new() }).await;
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
            (format!("{text}\naudit.dir = '/dev/null/audit'"), "`audit.dir`", false),
            (text.replace("127.0.0.1:2", "192.0.2.1:2"), "cannot listen", false),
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
