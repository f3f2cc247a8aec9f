//! Runs programs to their end and reports failures with their output.

use std::io;
use std::path::Path;
use std::process::{Command, ExitStatus, Output};

use thiserror::Error;

/// An external program could not be started, or exited with an error.
#[derive(Debug, Error)]
pub enum ProgramError {
    /// The program did not run, or a file that it needs could not be created.
    #[error("{subject}: {error}")]
    Io { subject: String, error: io::Error },
    #[error("{program}: {status}: {output}")]
    Failed { program: String, status: ExitStatus, output: String },
}

impl ProgramError {
    /// Returns a `map_err` function that labels an I/O error with a program or file name.
    pub(crate) fn io(subject: &str) -> impl FnOnce(io::Error) -> Self {
        move |error| Self::Io { subject: subject.to_owned(), error }
    }
}

pub(crate) fn run(command: &mut Command) -> Result<String, ProgramError> {
    succeeded(&format!("{command:?}"), command.output())
}

/// Copies the contents of a directory of a stopped node, and syncs the copy.
pub(crate) fn copy_directory(from: &Path, to: &Path) -> Result<(), ProgramError> {
    // The write-ahead log relies on preallocated disk space, so its copy must not be sparse.
    run(Command::new("cp").args(["-aT", "--sparse=never"]).args([from, to]))?;
    run(Command::new("find").arg(to).args(["-type", "f,d", "-exec", "sync", "{}", "+"])).map(drop)
}

/// Returns the program's stdout if it succeeded, and otherwise an error with all its output.
pub(crate) fn succeeded(program: &str, result: io::Result<Output>) -> Result<String, ProgramError> {
    let Output { status, stdout, stderr } = result.map_err(ProgramError::io(program))?;
    let text = String::from_utf8_lossy(&stdout).into_owned();
    if status.success() {
        return Ok(text);
    }
    let output = text + &String::from_utf8_lossy(&stderr);
    Err(ProgramError::Failed {
        program: program.to_owned(),
        status,
        output: output.trim().to_owned(),
    })
}
