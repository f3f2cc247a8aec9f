//! One PKCS#11 library of this process: loaded once, and initialized while a token uses it.
//!
//! There is exactly one context for each library, because several are undefined behaviour on
//! SoftHSM. A library stays loaded until the process ends, because modules do not survive being
//! unloaded. Every call holds a [`CallGuard`], so that the module is never finalized during a call.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::{Error, RvError};

use super::call_lock::{CallGuard, CallLock};
use super::messages::describe;
use crate::error::OpenError;
use crate::fault::Fault;
use crate::lock::lock;

static LIBRARIES: Mutex<BTreeMap<PathBuf, Arc<Library>>> = Mutex::new(BTreeMap::new());

/// The delays between successive reinitializations of the module while calls keep failing.
const BACKOFF: [Duration; 3] =
    [Duration::from_millis(200), Duration::from_secs(1), Duration::from_secs(5)];
/// The delays between the attempts to initialize a module that no token uses yet.
const START_RETRY_DELAYS: [Duration; 3] =
    [Duration::from_millis(100), Duration::from_millis(400), Duration::from_millis(1500)];
/// How long to wait for PKCS#11 calls in progress to return before the module can be finalized.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct Library {
    context: Pkcs11,
    users: Mutex<usize>,
    calls: CallLock,
    initialization: AtomicU64,
    generation: AtomicU64,
    recovery: Mutex<()>,
    backoff: Mutex<Backoff>,
    /// True from a reinitialization of the PKCS#11 module until the next successful call. Further
    /// reinitializations are rate-limited meanwhile.
    is_backing_off: AtomicBool,
}

#[derive(Default)]
struct Backoff {
    failures: usize,
    not_before: Option<Instant>,
}

impl Library {
    /// Returns the shared handle to the PKCS#11 library at `path`, loading and initializing the
    /// library if necessary.
    pub(super) fn acquire(path: &Path) -> Result<Arc<Self>, OpenError> {
        let missing = |reason: String| OpenError::MissingLibrary { path: path.to_owned(), reason };
        let path = path.canonicalize().map_err(|error| missing(error.to_string()))?;
        let mut libraries = lock(&LIBRARIES);
        let library = if let Some(library) = libraries.get(&path) {
            Arc::clone(library)
        } else {
            let context = Pkcs11::new(&path).map_err(|error| {
                if let Error::MissingSymbol(symbol) = error {
                    OpenError::NotAModule { path: path.clone(), symbol }
                } else if let Error::LibraryLoading(cause) = error {
                    missing(cause.to_string())
                } else {
                    missing(error.to_string())
                }
            })?;
            let library = Arc::new(Self::new(context));
            libraries.insert(path, Arc::clone(&library));
            library
        };
        let mut users = lock(&library.users);
        if *users == 0 {
            library.initialize_with_retries().map_err(|error| OpenError::ModuleFailed {
                reason: describe(&error),
                advice: "Check that the server's user can read the module's own configuration, \
                         that [hsm.environment] has its variables, and that the vendor's service runs"
                    .into(),
            })?;
        }
        *users += 1;
        drop(users);
        Ok(library)
    }

    fn new(context: Pkcs11) -> Self {
        Self {
            context,
            users: Mutex::default(),
            calls: CallLock::default(),
            initialization: AtomicU64::new(0),
            generation: AtomicU64::new(0),
            recovery: Mutex::default(),
            backoff: Mutex::default(),
            is_backing_off: AtomicBool::new(false),
        }
    }

    /// Releases one use of the module. The last user finalizes it, since the process may otherwise
    /// crash inside the module on exit.
    pub(super) fn release(&self) {
        let mut users = lock(&self.users);
        *users = users.saturating_sub(1);
        if *users == 0 {
            let Some(_exclusive) = self.calls.exclusive(DRAIN_TIMEOUT) else {
                tracing::warn!("a call is still inside the PKCS#11 module; it is not finalized");
                return;
            };
            self.finalize();
        }
    }

    pub(super) fn context(&self) -> &Pkcs11 {
        &self.context
    }

    /// Acquires the guard that must be held during every PKCS#11 call. Never take two on one
    /// thread: a reinitialization that starts in between would wait for the first guard while
    /// blocking the second.
    pub(super) fn call(&self) -> CallGuard<'_> {
        self.calls.call()
    }

    /// Returns a counter that changes whenever the module is initialized or finalized. Handles from
    /// an earlier value may now refer to other objects or sessions.
    pub(super) fn initialization(&self) -> u64 {
        self.initialization.load(Ordering::Acquire)
    }

    /// Returns a counter that increases each time access to the HSM is restored after a failure.
    pub(super) fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    /// Runs an action that restores access to the HSM, one thread at a time. `failed_generation` is
    /// the value of the recovery counter when the caller's HSM call failed. If it has changed,
    /// another thread has already recovered and this does nothing.
    pub(super) fn recover(
        &self,
        failed_generation: u64,
        recover: impl FnOnce() -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let _recovery_guard = lock(&self.recovery);
        if self.generation() != failed_generation {
            return Ok(());
        }
        let result = recover();
        if result.is_ok() {
            self.generation.fetch_add(1, Ordering::AcqRel);
        }
        result
    }

    /// Reinitializes the module, or fails if the backoff from the previous attempt has not elapsed.
    pub(super) fn reinitialize(&self) -> Result<(), Fault> {
        let backoff = lock(&self.backoff);
        if backoff.not_before.is_some_and(|not_before| Instant::now() < not_before) {
            let reason = "waiting before the module is initialized again";
            return Err(Fault::Device(reason.to_owned()));
        }
        self.initialize_again(backoff)
    }

    /// Reinitializes the module without waiting for the backoff. Used for explicit operator
    /// requests.
    pub(super) fn reinitialize_now(&self) -> Result<(), Fault> {
        self.initialize_again(lock(&self.backoff))
    }

    fn initialize_again(&self, mut backoff: MutexGuard<'_, Backoff>) -> Result<(), Fault> {
        self.is_backing_off.store(true, Ordering::Release);
        let pause = BACKOFF[backoff.failures.min(BACKOFF.len() - 1)];
        backoff.not_before = Some(Instant::now() + pause);
        backoff.failures += 1;
        let Some(_exclusive) = self.calls.exclusive(DRAIN_TIMEOUT) else {
            return Err(Fault::Device("a call never came back from the module".to_owned()));
        };
        tracing::warn!(attempt = backoff.failures, "initializing the PKCS#11 module again");
        self.finalize();
        self.generation.fetch_add(1, Ordering::AcqRel);
        self.initialize().map_err(|error| Fault::Device(describe(&error)))
    }

    /// Resets the reinitialization backoff after a successful call.
    pub(super) fn call_succeeded(&self) {
        if self.is_backing_off.swap(false, Ordering::AcqRel) {
            *lock(&self.backoff) = Backoff::default();
        }
    }

    /// Retries after `CKR_GENERAL_ERROR`. `tpm2-pkcs11` returns that code while another process
    /// writes to its database, instead of waiting for the lock.
    fn initialize_with_retries(&self) -> Result<(), Error> {
        for delay in START_RETRY_DELAYS {
            match self.initialize() {
                Err(Error::Pkcs11(RvError::GeneralError, _)) => std::thread::sleep(delay),
                result => return result,
            }
        }
        self.initialize()
    }

    fn initialize(&self) -> Result<(), Error> {
        self.initialization.fetch_add(1, Ordering::AcqRel);
        match self.context.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)) {
            Ok(()) | Err(Error::Pkcs11(RvError::CryptokiAlreadyInitialized, _)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn finalize(&self) {
        self.initialization.fetch_add(1, Ordering::AcqRel);
        if let Err(error) = self.context.clone().finalize() {
            tracing::warn!(%error, "failed to finalize the PKCS#11 module");
        }
    }
}
