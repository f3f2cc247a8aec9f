//! Stores the sessions that `login` saves for later commands: one per cluster, in a single file.
//!
//! A session token is sent only to the addresses that were given at login.

use std::ffi::OsString;
use std::fs::{self, DirBuilder, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use wire::Time;
use zeroize::{Zeroize, Zeroizing};

use crate::CliError;
use crate::display::notice::notice;
use crate::display::target::OutputTarget;

/// The file mode bits for group and others.
const GROUP_AND_OTHER_BITS: u32 = 0o077;

#[derive(Deserialize, Serialize)]
pub(crate) struct SavedSession {
    /// The cluster addresses given at login, as normalized by the client.
    pub(crate) addresses: Vec<String>,
    pub(crate) token: String,
    pub(crate) principal: String,
    pub(crate) expires_at: Time,
}

impl SavedSession {
    fn covers(&self, addresses: &[String]) -> bool {
        addresses.iter().all(|address| self.addresses.contains(address))
    }

    /// Explains why the cluster probably rejected this session.
    pub(crate) fn rejection_message(&self, now: Time) -> String {
        let Self { principal, expires_at, .. } = self;
        let reason = if *expires_at <= now {
            format!("expired at {expires_at}")
        } else {
            "was ended, or is not valid here".to_owned()
        };
        format!(
            "unauthenticated: the session of {principal} {reason}: run `strongroom login` again"
        )
    }
}

impl Drop for SavedSession {
    fn drop(&mut self) {
        self.token.zeroize();
    }
}

pub(crate) struct SessionStore {
    folder: PathBuf,
}

impl SessionStore {
    /// Locates the user's session directory. Returns `None` if neither `HOME` nor an XDG directory
    /// is set.
    pub(crate) fn for_current_user() -> Option<Self> {
        Self::from_env(|name| std::env::var_os(name))
    }

    fn from_env(variable: impl Fn(&str) -> Option<OsString>) -> Option<Self> {
        let path = |name| variable(name).map(PathBuf::from).filter(|path| path.is_absolute());
        let base = path("XDG_RUNTIME_DIR")
            .or_else(|| path("XDG_STATE_HOME"))
            .or_else(|| Some(path("HOME")?.join(".local/state")))?;
        Some(Self { folder: base.join("strongroom") })
    }

    pub(crate) fn file(&self) -> PathBuf {
        self.folder.join("session.json")
    }

    /// Finds the session for `addresses`. A corrupt or non-private file only causes a warning,
    /// because many commands need no session.
    pub(crate) fn find(&self, addresses: &[String]) -> Option<SavedSession> {
        let all = self.read().inspect_err(|reason| notice(format!("warning: {reason}"))).ok()?;
        all.into_iter().find(|saved| saved.covers(addresses))
    }

    /// Creates the directory in which login sessions are saved. `login` calls this before it
    /// authenticates, so that a single-use secret is not spent on a session that then cannot be
    /// saved.
    pub(crate) fn prepare(&self) -> Result<(), CliError> {
        let folder = &self.folder;
        let create_directory = || {
            DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
            let metadata = fs::symlink_metadata(folder)?;
            if !metadata.is_dir() || !is_owned_by_user(&metadata) {
                return Err(io::Error::other("it is a link, or belongs to another user"));
            }
            fs::set_permissions(folder, Permissions::from_mode(0o700))
        };
        create_directory().map_err(|reason| {
            CliError::in_file(folder, format_args!("cannot save a session: {reason}"))
        })
    }

    /// Saves a login session. It replaces any saved session for the same cluster, meaning one that
    /// has a node address in common with it.
    pub(crate) fn save(&self, new: SavedSession) -> Result<(), CliError> {
        let mut all = self.read().unwrap_or_default();
        all.retain(|old| !old.addresses.iter().any(|address| new.addresses.contains(address)));
        all.push(new);
        self.write(&all)
    }

    pub(crate) fn remove(&self, addresses: &[String]) -> Result<(), CliError> {
        let mut all = self.read()?;
        all.retain(|saved| !saved.covers(addresses));
        self.write(&all)
    }

    fn read(&self) -> Result<Vec<SavedSession>, CliError> {
        let file = self.file();
        // Treat an inaccessible file as absent: under `sudo -u`, the environment may point to
        // another user's directory.
        let Ok(metadata) = fs::symlink_metadata(&file) else { return Ok(Vec::new()) };
        if !metadata.is_file()
            || !is_owned_by_user(&metadata)
            || metadata.mode() & GROUP_AND_OTHER_BITS != 0
        {
            return Err(ignored(&file, "it is not a regular file that only you can access"));
        }
        let bytes = files::read(&file).map_err(CliError::unreadable)?;
        // Discard serde's error, which could quote a token.
        serde_json::from_slice(&bytes).map_err(|_| ignored(&file, "it is damaged"))
    }

    fn write(&self, all: &[SavedSession]) -> Result<(), CliError> {
        let file = self.file();
        // Remove a symlink instead of following it to a location that others might read.
        if all.is_empty() || file.is_symlink() {
            fs::remove_file(&file).map_err(|error| CliError::in_file(&file, error))?;
        }
        if all.is_empty() {
            return Ok(());
        }
        let bytes = Zeroizing::new(serde_json::to_vec_pretty(all).map_err(CliError::local)?);
        let mut target = OutputTarget::open(&file, 0o600, true)?;
        target.write_all(&bytes).and_then(|()| target.finish()).map_err(CliError::local)
    }
}

fn is_owned_by_user(metadata: &fs::Metadata) -> bool {
    metadata.uid() == rustix::process::geteuid().as_raw()
}

fn ignored(file: &Path, reason: &str) -> CliError {
    CliError::in_file(
        file,
        format_args!("{reason}, so it is not used; `strongroom login` replaces it"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(names: &str) -> Vec<String> {
        names.split(' ').map(str::to_owned).collect()
    }

    fn saved_session(names: &str, token: &str) -> SavedSession {
        let addresses = addresses(names);
        let token = token.to_owned();
        SavedSession {
            addresses,
            token,
            principal: "user:id/ann".to_owned(),
            expires_at: Time(1000),
        }
    }

    fn prepared(base: &Path) -> SessionStore {
        let sessions = SessionStore::from_env(|_| Some(base.into())).unwrap();
        sessions.prepare().unwrap();
        sessions
    }

    #[test]
    fn a_session_goes_only_to_the_addresses_of_its_login() {
        let base = tempfile::tempdir().unwrap();
        let sessions = prepared(base.path());
        let token_for = |names| sessions.find(&addresses(names)).map(|saved| saved.token.clone());
        sessions.save(saved_session("a b", "one")).unwrap();
        sessions.save(saved_session("c", "two")).unwrap();
        assert_eq!(
            [token_for("b a"), token_for("b"), token_for("c")].map(Option::unwrap),
            ["one", "one", "two"]
        );
        assert_eq!([token_for("a c"), token_for("a d"), token_for("d")], [None, None, None]);

        sessions.save(saved_session("b", "three")).unwrap();
        assert_eq!((token_for("a"), token_for("b").unwrap().as_str()), (None, "three"));
        sessions.remove(&addresses("b")).unwrap();
        assert_eq!((token_for("b"), token_for("c").unwrap().as_str()), (None, "two"));
        sessions.remove(&addresses("c")).unwrap();
        assert!(!sessions.file().exists());
    }

    #[test]
    fn non_private_session_file_is_ignored_and_replaced() {
        let base = tempfile::tempdir().unwrap();
        DirBuilder::new().mode(0o755).create(base.path().join("strongroom")).unwrap();
        let sessions = prepared(base.path());
        let mode = |path: &Path| fs::metadata(path).unwrap().mode() & 0o777;
        sessions.save(saved_session("a", "one")).unwrap();
        assert_eq!((mode(&sessions.folder), mode(&sessions.file())), (0o700, 0o600));

        fs::set_permissions(sessions.file(), Permissions::from_mode(0o644)).unwrap();
        assert!(sessions.find(&addresses("a")).is_none());
        sessions.save(saved_session("a", "two")).unwrap();
        assert_eq!(mode(&sessions.file()), 0o600);

        let elsewhere = base.path().join("elsewhere");
        fs::remove_file(sessions.file()).unwrap();
        std::os::unix::fs::symlink(&elsewhere, sessions.file()).unwrap();
        sessions.save(saved_session("a", "three")).unwrap();
        assert!(!elsewhere.exists());

        fs::write(sessions.file(), r#"["sr.1.secret"]"#).unwrap();
        let damaged = sessions.read().err().unwrap().to_string();
        assert!(damaged.contains("damaged") && !damaged.contains("sr.1"), "{damaged}");
    }

    #[test]
    fn the_folder_is_the_first_that_the_environment_names() {
        let file = |set: &[(&str, &str)]| {
            let variable = |name: &str| Some(set.iter().find(|it| it.0 == name)?.1.into());
            SessionStore::from_env(variable).map(|sessions| sessions.folder)
        };
        let home = ("HOME", "/h");
        assert_eq!(file(&[home, ("XDG_RUNTIME_DIR", "/r")]), Some("/r/strongroom".into()));
        assert_eq!(file(&[home, ("XDG_STATE_HOME", "/s")]), Some("/s/strongroom".into()));
        let state = Some("/h/.local/state/strongroom".into());
        assert_eq!(file(&[home, ("XDG_RUNTIME_DIR", "")]), state);
        assert_eq!(file(&[]), None);
    }

    #[test]
    fn rejection_message_reports_expiry() {
        assert!(saved_session("a", "t").rejection_message(Time(1000)).contains("expired at 1970"));
        assert!(saved_session("a", "t").rejection_message(Time(999)).contains("was ended"));
    }
}
