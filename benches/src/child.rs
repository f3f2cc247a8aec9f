//! Runs a part of the current benchmark in a child process.

use std::env;
use std::process::Command;

/// Returns a command that starts the current benchmark again.
pub fn command() -> Command {
    let mut command = Command::new(env::current_exe().expect("the executable's path is known"));
    command.arg(env::args().nth(1).expect("the first argument names the benchmark"));
    command
}

/// Returns the arguments that the parent process added to [`command`].
pub fn arguments() -> impl Iterator<Item = String> {
    env::args().skip(2)
}
