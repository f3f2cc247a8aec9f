//! Runs programs to their end and reports failures with their output.

use std::io;
use std::process::{Command, ExitStatus, Output};

use thiserror::Error;

/// An external program could not be started, or exited with an error.
#[derive(Debug, Error)]
pub enum ProgramError {
    /// The program did not run, or a file that it needs could not be created.
    #[error("{what}: {error}")]
    Io { what: String, error: io::Error },
    #[error("{program}: {status}: {said}")]
    Failed { program: String, status: ExitStatus, said: String },
}

impl ProgramError {
    /// Returns a `map_err` function that labels an I/O error with a program or file name.
    pub(crate) fn io(what: &str) -> impl FnOnce(io::Error) -> Self {
        move |error| Self::Io { what: what.to_owned(), error }
    }
}

pub(crate) fn run(command: &mut Command) -> Result<String, ProgramError> {
    succeeded(&format!("{command:?}"), command.output())
}

/// Returns the program's stdout if it succeeded, and otherwise an error with all its output.
pub(crate) fn succeeded(program: &str, ended: io::Result<Output>) -> Result<String, ProgramError> {
    let Output { status, stdout, stderr } = ended.map_err(ProgramError::io(program))?;
    let text = String::from_utf8_lossy(&stdout).into_owned();
    if status.success() {
        return Ok(text);
    }
    let said = text + &String::from_utf8_lossy(&stderr);
    Err(ProgramError::Failed { program: program.to_owned(), status, said: said.trim().to_owned() })
}
