//! Opens a command's input: a file, or stdin for `-`.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use indicatif::ProgressBar;

use crate::display::target::STANDARD;
use crate::{Failure, progress};

/// Opens the input as a stream, and returns it with a progress bar.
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

/// Maps `-` to `/dev/stdin`, for functions that need a path.
pub(crate) fn named(input: &Path) -> &Path {
    if input.as_os_str() == STANDARD { Path::new("/dev/stdin") } else { input }
}

pub(crate) fn unread(input: &Path, why: impl Display) -> Failure {
    if input.as_os_str() == STANDARD {
        return Failure::local(format_args!("cannot read stdin: {why}"));
    }
    Failure::local(format_args!("cannot read {}: {why}", input.display()))
}
