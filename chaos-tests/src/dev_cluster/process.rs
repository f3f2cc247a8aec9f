//! Helpers to spawn test processes with a log file and to signal them by process id.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

pub(crate) fn signal(process_id: u32, signal: Signal) {
    let process_id = i32::try_from(process_id).ok().and_then(Pid::from_raw);
    // Ignore errors: if the process has already exited, the test will notice.
    let _ = kill_process(process_id.expect("a process id is positive"), signal);
}

pub(crate) fn spawn(command: &mut Command, log: &Path) -> Child {
    let output = File::options().create(true).append(true).open(log).expect("a log file");
    let errors = output.try_clone().expect("a file can be opened twice");
    command.stdin(Stdio::null()).stdout(output).stderr(errors);
    command.spawn().unwrap_or_else(|error| panic!("{command:?}: {error}"))
}

pub(super) fn print_log_tail(log: &Path) {
    let text = fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<_> = text.lines().collect();
    println!("the end of {}:", log.display());
    for line in &lines[lines.len().saturating_sub(20)..] {
        println!("  {line}");
    }
}

/// Returns the path of the binary under test: `STRONGROOM_BIN` if set, otherwise the one in Cargo's
/// target directory.
pub fn binary() -> PathBuf {
    if let Some(binary) = std::env::var_os("STRONGROOM_BIN") {
        return binary.into();
    }
    let test = std::env::current_exe().expect("a test has a path");
    let binary = test.parent().and_then(Path::parent).map(|target| target.join("strongroom"));
    binary.filter(|binary| binary.is_file()).expect(
        "no strongroom binary: run `cargo build`, or `cargo xtask test`, or set STRONGROOM_BIN",
    )
}
