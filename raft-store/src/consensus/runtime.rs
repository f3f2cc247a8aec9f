//! A dedicated Tokio runtime for Raft, so that heartbeats go out on time however busy the API is.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime};

/// A commit passes through half a dozen tasks, one after the other. With a second thread, Tokio
/// wakes it for most of these steps, which costs more than the steps themselves.
const THREADS: usize = 1;

/// How long [`RaftRuntime::join`] waits for tasks that still write files.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// Owns Raft's runtime. Dropping it shuts the threads down without waiting, so it is safe to drop
/// in async code.
#[derive(Debug)]
pub(crate) struct RaftRuntime {
    runtime: Mutex<Option<Runtime>>,
    handle: Handle,
    shutting_down: Arc<AtomicBool>,
}

impl RaftRuntime {
    pub(crate) fn start() -> io::Result<Self> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(THREADS)
            .thread_name("raft")
            .enable_all()
            .build()?;
        let handle = runtime.handle().clone();
        Ok(Self { runtime: Mutex::new(Some(runtime)), handle, shutting_down: Arc::default() })
    }

    pub(crate) fn handle(&self) -> Handle {
        self.handle.clone()
    }

    /// Returns a flag that is set when the runtime begins to shut down.
    pub(crate) fn shutting_down(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.shutting_down)
    }

    pub(crate) fn shut_down(&self) {
        if let Some(runtime) = self.take() {
            runtime.shutdown_background();
        }
    }

    /// Shuts the runtime down, waiting up to `SHUTDOWN_TIMEOUT` for running tasks such as a
    /// snapshot build.
    pub(crate) fn join(&self) {
        if let Some(runtime) = self.take() {
            #[expect(clippy::disallowed_methods, reason = "the thread is joined immediately")]
            let ended =
                std::thread::spawn(move || runtime.shutdown_timeout(SHUTDOWN_TIMEOUT)).join();
            ended.expect("shutting a runtime down does not panic");
        }
    }

    fn take(&self) -> Option<Runtime> {
        self.shutting_down.store(true, Ordering::Relaxed);
        self.runtime.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}

impl Drop for RaftRuntime {
    fn drop(&mut self) {
        self.shut_down();
    }
}
