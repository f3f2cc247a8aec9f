//! Where a command reads from: a file, or stdin for `-`.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use indicatif::ProgressBar;

use crate::target::STANDARD;
use crate::{Failure, progress};

/// Bytes of any length, and a progress bar for them.
pub(crate) fn open(input: &Path) -> Result<(Box<dyn Read + Send>, ProgressBar), Failure> {
    if input.as_os_str() == STANDARD {
        return Ok((Box::new(io::stdin()), ProgressBar::hidden()));
    }
    let file = File::open(input).map_err(|error| unread(input, error))?;
    let about = file.metadata().map_err(|error| unread(input, error))?;
    if about.is_dir() {
        return Err(unread(input, "it is a directory"));
    }
    Ok((Box::new(file), progress(about.len())))
}

/// The name by which `files` reads it.
pub(crate) fn named(input: &Path) -> &Path {
    if input.as_os_str() == STANDARD { Path::new("/dev/stdin") } else { input }
}

pub(crate) fn unread(input: &Path, why: impl Display) -> Failure {
    if input.as_os_str() == STANDARD {
        return Failure::local(format_args!("cannot read stdin: {why}"));
    }
    Failure::local(format_args!("cannot read {}: {why}", input.display()))
}
