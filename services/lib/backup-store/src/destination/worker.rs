//! Runs calls to a file system on other threads, so that a hanging mount blocks no caller for long.
//!
//! Such a call cannot be interrupted. Its thread is abandoned, and ends when the call returns.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{Builder, JoinHandle};
use std::time::{Duration, Instant};

/// How long a read may make no progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(20);
/// No thread is started while this many hang.
const STALLED_THREADS_MAX: usize = 32;

static POOL: Pool = Pool::new(STALL_TIMEOUT);

/// Keeps track of the threads for which no caller waits any more.
struct Pool {
    timeout: Duration,
    /// Each thread, with the time of its last progress.
    abandoned: Mutex<Vec<(JoinHandle<()>, Instant)>>,
}

/// A thread that reads from a path, and sends its results one by one.
pub(super) struct Worker<T> {
    pool: &'static Pool,
    path: PathBuf,
    results: Receiver<io::Result<T>>,
    thread: Option<JoinHandle<()>>,
    progress_at: Instant,
}

/// The end of a [`Worker`]'s channel that its thread holds.
pub(super) struct Output<T>(SyncSender<io::Result<T>>);

/// Makes one call to the file system, and fails with `TimedOut` if it hangs.
pub fn with_timeout<T: Send + 'static>(
    path: &Path,
    call: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let mut worker = start(path, |path, output| output.send(call(path)?))?;
    worker.receive()?.ok_or_else(|| ErrorKind::UnexpectedEof.into())
}

/// Starts a thread that runs `work`.
pub(super) fn start<T: Send + 'static>(
    path: &Path,
    work: impl FnOnce(&Path, &Output<T>) -> io::Result<()> + Send + 'static,
) -> io::Result<Worker<T>> {
    POOL.start(path, work)
}

impl Pool {
    const fn new(timeout: Duration) -> Self {
        Self { timeout, abandoned: Mutex::new(Vec::new()) }
    }

    fn start<T: Send + 'static>(
        &'static self,
        path: &Path,
        work: impl FnOnce(&Path, &Output<T>) -> io::Result<()> + Send + 'static,
    ) -> io::Result<Worker<T>> {
        let stalled =
            self.abandoned().iter().filter(|(_, at)| at.elapsed() >= self.timeout).count();
        if stalled >= STALLED_THREADS_MAX {
            let message = format!(
                "{} is not read while {stalled} earlier reads hang: check the mount and its server, \
                 and restart this program if you replace the mount",
                path.display()
            );
            return Err(io::Error::new(ErrorKind::TimedOut, message));
        }
        let (sender, results) = mpsc::sync_channel(1);
        let own_path = path.to_owned();
        let thread = Builder::new().name("backup-read".into()).spawn(move || {
            let output = Output(sender);
            if let Err(error) = work(&own_path, &output) {
                drop(output.0.send(Err(error)));
            }
        })?;
        let path = path.to_owned();
        Ok(Worker { pool: self, path, results, thread: Some(thread), progress_at: Instant::now() })
    }

    /// Returns the abandoned threads that are still running.
    fn abandoned(&self) -> MutexGuard<'_, Vec<(JoinHandle<()>, Instant)>> {
        let mut threads = self.abandoned.lock().unwrap_or_else(PoisonError::into_inner);
        threads.retain(|(thread, _)| !thread.is_finished());
        threads
    }
}

impl<T> Worker<T> {
    /// Waits for the next result. Returns `None` after the last.
    pub(super) fn receive(&mut self) -> io::Result<Option<T>> {
        match self.results.recv_timeout(self.pool.timeout) {
            Ok(result) => {
                self.progress_at = Instant::now();
                result.map(Some)
            }
            Err(RecvTimeoutError::Disconnected) => match self.thread.take().map(JoinHandle::join) {
                Some(Err(panic)) => std::panic::resume_unwind(panic),
                Some(Ok(())) | None => Ok(None),
            },
            Err(RecvTimeoutError::Timeout) => {
                let message = format!(
                    "reading {} made no progress for {:?}: check that its mount responds, and that \
                     it is not an idle pipe",
                    self.path.display(),
                    self.pool.timeout
                );
                Err(io::Error::new(ErrorKind::TimedOut, message))
            }
        }
    }
}

impl<T> Drop for Worker<T> {
    fn drop(&mut self) {
        self.pool.abandoned().extend(self.thread.take().map(|thread| (thread, self.progress_at)));
    }
}

impl<T> Output<T> {
    /// Fails if the caller has stopped waiting.
    pub(super) fn send(&self, result: T) -> io::Result<()> {
        self.0.send(Ok(result)).map_err(|_| ErrorKind::BrokenPipe.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hanging_threads_are_limited_and_reads_resume_when_they_end() {
        static POOL: Pool = Pool::new(Duration::from_millis(1));
        static MOUNT: Mutex<()> = Mutex::new(());
        let start = || {
            POOL.start(Path::new("/mnt/backups"), |_, output| {
                drop(MOUNT.lock());
                output.send(7)
            })
        };
        let outage = MOUNT.lock().unwrap();
        for _ in 0..STALLED_THREADS_MAX {
            let error = start().unwrap().receive().unwrap_err();
            assert!(error.to_string().contains("/mnt/backups made no progress"), "{error}");
        }
        let refusal = start().map(drop).unwrap_err();
        assert!(refusal.to_string().contains("32 earlier reads hang"), "{refusal}");

        drop(outage);
        let deadline = Instant::now() + Duration::from_secs(30);
        while start().and_then(|mut worker| worker.receive()).ok() != Some(Some(7)) {
            assert!(Instant::now() < deadline, "reads did not resume");
        }
    }
}
