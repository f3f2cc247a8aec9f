//! Starts, signals and awaits processes, for the chaos tool and for the tests' `DevCluster`.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use super::poller::{Poller, SHORT_INTERVAL};
use super::{RunError, lock};
use crate::program::ProgramError;

/// The current process of a node. It never signals a process id that the kernel has reused.
#[derive(Debug, Default)]
pub(crate) struct NodeProcess(Mutex<State>);

#[derive(Debug, Default)]
enum State {
    #[default]
    NotStarted,
    Child(Child),
    Foreign(ForeignProcess),
}

impl NodeProcess {
    pub(crate) fn child(child: Child) -> Self {
        Self(Mutex::new(State::Child(child)))
    }

    /// Refers to a child of `strongroom dev`, which has `config` on its command line.
    pub(crate) fn foreign(id: u32, config: PathBuf) -> Self {
        Self(Mutex::new(State::Foreign(ForeignProcess { id, config })))
    }

    /// Starts the node's next process, and returns its id. The previous one must have exited.
    pub(crate) fn start(&self, command: &mut Command, log: &Path) -> Result<u32, RunError> {
        let child = spawn(command, log)?;
        let id = child.id();
        *lock(&self.0) = State::Child(child);
        Ok(id)
    }

    /// Whether the process exists, even if it is paused.
    pub(crate) fn is_running(&self) -> bool {
        match &mut *lock(&self.0) {
            State::NotStarted => false,
            State::Child(child) => is_running(child),
            State::Foreign(process) => !process.is_gone(),
        }
    }

    /// Returns the process id, if the process is a child of this one and has not exited.
    pub(super) fn id(&self) -> Option<u32> {
        let State::Child(child) = &mut *lock(&self.0) else { return None };
        is_running(child).then(|| child.id())
    }

    /// Returns the exit code, if the process is a child of this one and has exited.
    pub(crate) fn exit_code(&self) -> Option<i32> {
        let State::Child(child) = &mut *lock(&self.0) else { return None };
        child.try_wait().ok()??.code()
    }

    /// Sends a signal, unless the process has exited.
    pub(crate) fn signal(&self, kind: Signal) {
        let mut state = lock(&self.0);
        let id = match &mut *state {
            State::NotStarted => None,
            State::Child(child) => is_running(child).then(|| child.id()),
            State::Foreign(process) => (process.names_config() == Some(true)).then_some(process.id),
        };
        if let Some(id) = id {
            signal(id, kind);
        }
    }

    /// Waits until the process has released its ports and files. `name` appears in the error.
    pub(crate) async fn await_exit(&self, name: &str, limit: Duration) -> Result<(), RunError> {
        let poller = Poller::with_interval(limit, SHORT_INTERVAL);
        while self.is_running() {
            poller.retry(format!("{name} does not exit")).await?;
        }
        Ok(())
    }

    /// Kills the process, and blocks until it has exited if it is a child of this one.
    pub(crate) fn kill(&self) {
        self.signal(Signal::KILL);
        if let State::Child(child) = &mut *lock(&self.0) {
            let _ = child.wait();
        }
    }
}

/// A node that another process started, and that can only be observed through `/proc`.
#[derive(Debug)]
struct ForeignProcess {
    id: u32,
    config: PathBuf,
}

impl ForeignProcess {
    /// Whether the process that has this id names the node's configuration file on its command
    /// line. `None` if that process is exiting or gone.
    fn names_config(&self) -> Option<bool> {
        // Use a single read. If the process dies between two reads, the result is the start of
        // its command line, which looks like another program's.
        let mut buffer = vec![0; 1 << 16];
        let mut file = File::open(format!("/proc/{}/cmdline", self.id)).ok()?;
        let length = file.read(&mut buffer).ok()?;
        let line = String::from_utf8_lossy(&buffer[..length]);
        (!line.is_empty()).then(|| line.contains(&*self.config.to_string_lossy()))
    }

    /// Whether the process has exited far enough to release its ports and files. An empty
    /// `/proc/PID/cmdline` does not prove this: the files stay open until the process is a zombie
    /// with only one thread left.
    fn is_gone(&self) -> bool {
        let Ok(status) = fs::read_to_string(format!("/proc/{}/status", self.id)) else {
            return true;
        };
        let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name));
        if field("State:\t").is_some_and(|state| state.starts_with(['Z', 'X'])) {
            return field("Threads:\t") == Some("1");
        }
        self.names_config() == Some(false)
    }
}

/// Starts a process whose stdout and stderr are appended to `log`.
pub(crate) fn spawn(command: &mut Command, log: &Path) -> Result<Child, RunError> {
    let output = File::options().create(true).append(true).open(log)?;
    command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);
    let program = command.get_program().to_string_lossy().into_owned();
    Ok(command.spawn().map_err(ProgramError::io(&program))?)
}

pub(crate) fn signal(process_id: u32, kind: Signal) {
    let process_id = i32::try_from(process_id).ok().and_then(Pid::from_raw);
    // Ignore errors: if the process has already exited, the caller will notice.
    let _ = kill_process(process_id.expect("a process id is positive"), kind);
}

pub(super) fn is_running(child: &mut Child) -> bool {
    matches!(child.try_wait(), Ok(None))
}
