//! Reloads certificates and tokens from files that another program renews.
//!
//! Renewal is not atomic: a file may be missing or half written, or a certificate may be newer than
//! its key. The last good value stays in use until the files load again.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use zeroize::Zeroizing;

use crate::Error;

/// The delay before retrying a failed load of unchanged files. The cause may be transient, such as
/// too many open descriptors.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// The inode, size and change time of each file.
type Fingerprint = Vec<Option<(u64, u64, i64, i64)>>;

/// Returns a number that no other call in this process returns.
pub(crate) fn unique_id() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

pub(crate) struct Reloading<T> {
    pub(crate) id: u64,
    files: Vec<PathBuf>,
    load: Box<dyn Fn() -> Result<T, Error> + Send + Sync>,
    state: Mutex<State<T>>,
}

struct State<T> {
    value: Arc<T>,
    /// How often the value was loaded again.
    version: u64,
    fingerprint: Fingerprint,
    retry_at: Option<Instant>,
}

impl<T> Reloading<T> {
    /// Creates a value that reloads when `files` change. The first access always reloads, because
    /// they may have changed since `initial` was read.
    pub(crate) fn new(
        initial: T,
        files: Vec<PathBuf>,
        load: impl Fn() -> Result<T, Error> + Send + Sync + 'static,
    ) -> Self {
        let state =
            State { value: Arc::new(initial), version: 0, fingerprint: Vec::new(), retry_at: None };
        Self { id: unique_id(), files, load: Box::new(load), state: Mutex::new(state) }
    }

    pub(crate) fn current(&self) -> Arc<T> {
        Arc::clone(&self.reloaded().value)
    }

    /// Returns a number that changes whenever the value does.
    pub(crate) fn version(&self) -> u64 {
        self.reloaded().version
    }

    fn reloaded(&self) -> MutexGuard<'_, State<T>> {
        let file_fingerprint = |file: &PathBuf| {
            file.metadata().ok().map(|it| (it.ino(), it.size(), it.ctime(), it.ctime_nsec()))
        };
        let fingerprint: Fingerprint = self.files.iter().map(file_fingerprint).collect();
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if state.fingerprint != fingerprint || state.retry_at.is_some_and(|at| at <= Instant::now())
        {
            state.fingerprint = fingerprint;
            match (self.load)() {
                Ok(value) => {
                    state.value = Arc::new(value);
                    state.version += 1;
                    state.retry_at = None;
                }
                Err(_) => state.retry_at = Some(Instant::now() + RETRY_DELAY),
            }
        }
        state
    }
}

/// Returns the absolute path from which to reload a file, or `None` for a pipe, which can be read
/// only once. Symlinks are not resolved, because Kubernetes updates a mounted secret by swapping
/// one.
pub(crate) fn reloadable(path: &Path) -> Option<PathBuf> {
    std::path::absolute(path).ok().filter(|path| path.is_file())
}

/// Loads a token, JWT or secret from a file, and reloads it when the file changes.
pub(crate) fn credential_file(path: &Path) -> Result<Reloading<Zeroizing<String>>, Error> {
    let read = |path: &Path| {
        let unreadable = |error| Error::Local(format!("cannot read {error}"));
        let text = files::read_text(path).map_err(unreadable)?;
        let credential = files::word(&text).map_err(|reason| unreadable(reason.with_path(path)))?;
        Ok(credential.to_owned().into())
    };
    let watched = reloadable(path);
    let reload_path = watched.clone().unwrap_or_default();
    Ok(Reloading::new(read(path)?, Vec::from_iter(watched), move || read(&reload_path)))
}
