//! The optional log file, which explains the errors that a return code cannot.

use std::fmt::Display;
use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

use crate::fork::ForkSafeMutex;

static FILE: ForkSafeMutex<Option<PathBuf>> = ForkSafeMutex::new(None);

pub(crate) fn set_file(path: Option<PathBuf>) {
    FILE.with(|file| *file = path);
}

/// Appends one line. A log that cannot be written must not make the call fail.
pub(crate) fn write(message: impl Display) {
    let Some(path) = FILE.with(|file| file.clone()) else { return };
    // Labels come from the application, and must not start a line of their own.
    let message = message.to_string().replace(char::is_control, " ");
    let line = format!("{} [{}] {message}\n", wire::Time::now(), std::process::id());
    // The file is not kept open, because a daemon may close the descriptor and reuse its number.
    if let Ok(mut file) = OpenOptions::new().create(true).append(true).mode(0o600).open(path) {
        drop(file.write_all(line.as_bytes()));
    }
}
