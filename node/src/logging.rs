//! Logging to stderr or a file.
//!
//! A separate thread writes the lines. If stderr is blocked or the disk is full, lines are dropped,
//! so logging never stalls the node.

use std::fmt::Write as _;
use std::fs::{File, OpenOptions};
use std::io::{self, IsTerminal, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, mpsc};
use std::thread;
use std::time::Duration;

use thiserror::Error;
use tracing_appender::non_blocking::{NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer, Registry, fmt, reload};

use crate::config::{LogConfig, LogFormat};

/// The most lines that can be queued for the writer thread.
const QUEUED_LINES_MAX: usize = 10_000;

/// How long an exiting node waits for its final output to be written.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

static LOGGING: OnceLock<Logging> = OnceLock::new();

/// The logging state. It is global because the `tracing` subscriber is.
struct Logging {
    level: reload::Handle<EnvFilter, Registry>,
    /// The level as the user last set it.
    chosen: Mutex<String>,
    file: Option<LogFile>,
    writer: Mutex<Option<WorkerGuard>>,
}

#[derive(Debug, Error)]
pub(crate) enum LoggingError {
    #[error("log.file {}: {source}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error(
        "the level must be error, warn, info, debug, trace, or a filter such as `info,raft_store=debug`"
    )]
    Level,
}

/// Starts logging. Called once.
pub(crate) fn start(log: &LogConfig) -> Result<(), LoggingError> {
    let file = log.file.as_deref().map(LogFile::at).transpose()?;
    let output: Box<dyn Write + Send> = match &file {
        Some(file) => Box::new(file.clone()),
        None => Box::new(io::stderr()),
    };
    let buffer = NonBlockingBuilder::default().lossy(true).buffered_lines_limit(QUEUED_LINES_MAX);
    let (writer, guard) = buffer.thread_name("log").finish(output);
    if let Some(directive) = find_misspelt_level(&log.level) {
        print_stderr(format_args!(
            "warning: log.level: {directive:?} is not a level, so only a module of that name is logged"
        ));
    }
    let (filter, level) = reload::Layer::new(filter(&log.level)?);
    let lines = fmt::layer().with_writer(writer).log_internal_errors(false);
    let lines = match log.format {
        LogFormat::Json => lines.json().flatten_event(true).boxed(),
        LogFormat::Text => lines.with_ansi(file.is_none() && io::stderr().is_terminal()).boxed(),
    };
    let chosen = Mutex::new(log.level.clone());
    let writer = Mutex::new(Some(guard));
    if LOGGING.set(Logging { level, chosen, file, writer }).is_ok() {
        tracing_subscriber::registry().with(filter).with(lines).init();
    }
    Ok(())
}

/// Flushes the queued lines, with a timeout. Nothing is logged afterwards.
pub(crate) fn shutdown() {
    if let Some(logging) = LOGGING.get() {
        let writer = logging.writer.lock().unwrap_or_else(PoisonError::into_inner).take();
        run_with_timeout(move || drop(writer));
    }
}

/// The current log level or filter.
pub(crate) fn level() -> String {
    let chosen = LOGGING.get().map(|logging| logging.chosen.lock());
    chosen.map_or_default(|it| it.unwrap_or_else(PoisonError::into_inner).clone())
}

pub(crate) fn set_level(level: &str) -> Result<(), LoggingError> {
    if find_misspelt_level(level).is_some() {
        return Err(LoggingError::Level);
    }
    let filter = filter(level)?;
    if let Some(logging) = LOGGING.get() {
        logging.level.reload(filter).map_err(|_| LoggingError::Level)?;
        level.clone_into(&mut logging.chosen.lock().unwrap_or_else(PoisonError::into_inner));
    }
    Ok(())
}

/// Reopens the log file after log rotation.
pub(crate) fn reopen() -> Result<(), LoggingError> {
    LOGGING.get().and_then(|logging| logging.file.as_ref()).map_or(Ok(()), LogFile::reopen)
}

/// Prints a line to stderr and ignores write errors.
pub(crate) fn print_stderr(message: impl std::fmt::Display) {
    let _ = writeln!(io::stderr(), "{message}");
}

/// Prints why the node stops. Returns after a timeout if stderr is a full pipe.
pub(crate) fn print_exit_reason(message: impl std::fmt::Display) {
    let message = message.to_string();
    run_with_timeout(move || print_stderr(message));
}

/// Runs work that may block forever, and waits at most [`FLUSH_TIMEOUT`] for it.
fn run_with_timeout(work: impl FnOnce() + Send + 'static) {
    let (done, waiting) = mpsc::channel();
    let worker = thread::Builder::new().name("log-flush".into()).spawn(move || {
        // If `tracing_appender` cannot shut down, it prints to stdout, which panics if that is closed.
        let _ = panics::contain(work);
        let _ = done.send(());
    });
    if worker.is_ok() {
        let _ = waiting.recv_timeout(FLUSH_TIMEOUT);
    }
}

fn filter(level: &str) -> Result<EnvFilter, LoggingError> {
    let mut all = level.split(',').map(str::trim).collect::<Vec<_>>().join(",");
    // openraft logs every missed heartbeat, and cryptoki logs an error for each unknown mechanism.
    // Both are silenced unless the filter names them.
    for (module, quiet) in [("openraft", "error"), ("cryptoki", "off")] {
        if !level.contains(module) {
            let _ = write!(all, ",{module}={quiet}");
        }
    }
    EnvFilter::try_new(all).map_err(|_| LoggingError::Level)
}

/// The reason why the log file cannot be written, if there is one.
pub(crate) fn write_error() -> Option<String> {
    LOGGING.get()?.file.as_ref()?.write_error()
}

/// Finds a directive that is neither a level nor `module=level`. It is probably a misspelt level,
/// which would silence all logging.
fn find_misspelt_level(level: &str) -> Option<&str> {
    let mut parts = level.split(',').map(str::trim).filter(|part| !part.is_empty());
    parts.find(|part| !part.contains(['=', '[']) && part.parse::<LevelFilter>().is_err())
}

/// A handle to the log file, which can be reopened after log rotation. Clones share the file.
#[derive(Clone)]
struct LogFile {
    path: PathBuf,
    open: Arc<Mutex<OpenFile>>,
}

struct OpenFile {
    file: File,
    /// Whether a failed write left the last line incomplete.
    has_partial_line: bool,
    /// The error from writing the most recent log line, if that failed.
    write_error: Option<String>,
    /// Why the last attempt to reopen the file failed.
    reopen_error: Option<String>,
}

impl LogFile {
    fn at(path: &Path) -> Result<Self, LoggingError> {
        Ok(Self { path: path.to_owned(), open: Arc::new(Mutex::new(OpenFile::at(path)?)) })
    }

    fn open(&self) -> MutexGuard<'_, OpenFile> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn reopen(&self) -> Result<(), LoggingError> {
        let fresh = OpenFile::at(&self.path);
        let mut open = self.open();
        *open = fresh.inspect_err(|reason| open.reopen_error = Some(reason.to_string()))?;
        Ok(())
    }

    fn write_error(&self) -> Option<String> {
        let open = self.open();
        open.write_error.clone().or_else(|| open.reopen_error.clone())
    }
}

impl OpenFile {
    fn at(path: &Path) -> Result<Self, LoggingError> {
        let file = OpenOptions::new().append(true).create(true).mode(0o640).open(path);
        let file = file.map_err(|source| LoggingError::File { path: path.to_owned(), source })?;
        Ok(Self { file, has_partial_line: false, write_error: None, reopen_error: None })
    }

    fn append(&mut self, mut line: &[u8]) -> io::Result<()> {
        if self.has_partial_line {
            self.file.write_all(b"\n")?;
            self.has_partial_line = false;
        }
        while !line.is_empty() {
            let written = self.file.write(line)?;
            line = &line[written..];
            self.has_partial_line = !line.is_empty();
        }
        Ok(())
    }
}

impl Write for LogFile {
    /// Writes one complete log line.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut open = self.open();
        let written = open.append(line);
        open.write_error =
            written.as_ref().err().map(|error| format!("{}: {error}", self.path.display()));
        written.map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.open().file.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_reopen_is_reported_until_one_succeeds() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = LogFile::at(&dir.path().join("log")).unwrap();
        std::fs::remove_dir_all(dir.path()).unwrap();
        log.reopen().unwrap_err();
        log.write_all(b"into the old file\n").unwrap();
        assert!(log.write_error().is_some());
        std::fs::create_dir(dir.path()).unwrap();
        log.reopen().unwrap();
        assert_eq!(log.write_error(), None);
    }

    #[test]
    fn reopen_switches_away_from_a_rotated_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let rotated = dir.path().join("log.1");
        let mut log = LogFile::at(&path).unwrap();
        log.write_all(b"1").unwrap();
        std::fs::rename(&path, &rotated).unwrap();
        log.write_all(b"2").unwrap();
        log.reopen().unwrap();
        log.write_all(b"3").unwrap();
        let read = |path| std::fs::read_to_string(path).unwrap();
        assert_eq!((read(&rotated), read(&path)), ("12".into(), "3".into()));
        let missing = LogFile::at(&dir.path().join("none/log")).err().unwrap().to_string();
        assert!(missing.starts_with("log.file ") && missing.contains("none/log"), "{missing}");
    }

    #[test]
    fn a_line_that_was_cut_off_does_not_spoil_the_next_one() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = LogFile::at(&dir.path().join("log")).unwrap();
        log.write_all(b"{\"half\": ").unwrap();
        log.open().has_partial_line = true;
        log.write_all(b"{}\n").unwrap();
        let text = std::fs::read_to_string(dir.path().join("log")).unwrap();
        assert_eq!(text, "{\"half\": \n{}\n");

        let mut full = LogFile::at(Path::new("/dev/full")).unwrap();
        assert!(full.write_all(b"x").is_err());
        assert!(full.open().write_error.as_ref().unwrap().starts_with("/dev/full: No space left"));
    }

    #[test]
    fn levels_are_checked() {
        assert!(filter("info,raft_store=debug").is_ok() && filter("openraft=debug").is_ok());
        assert!(filter("info,=,x=loud").is_err());
        for (level, directive) in [
            ("inof", Some("inof")),
            ("INFO, raft_store=debug", None),
            ("off", None),
            ("warn,x", Some("x")),
        ] {
            assert_eq!(find_misspelt_level(level), directive, "{level}");
        }
    }
}
