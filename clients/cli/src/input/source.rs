//! Opens a command's input: a file, or stdin for `-`.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use indicatif::ProgressBar;

use crate::display::target::STDIO_PATH;
use crate::{CliError, progress};

/// Opens the input as a stream, and returns it with a progress bar.
pub(crate) fn open(input: &Path) -> Result<(Box<dyn Read + Send>, ProgressBar), CliError> {
    if input.as_os_str() == STDIO_PATH {
        return Ok((Box::new(io::stdin()), ProgressBar::hidden()));
    }
    let file = File::open(input).map_err(|error| read_error(input, error))?;
    let metadata = file.metadata().map_err(|error| read_error(input, error))?;
    if metadata.is_dir() {
        return Err(read_error(input, "it is a directory"));
    }
    Ok((Box::new(file), progress(metadata.len())))
}

/// Maps `-` to `/dev/stdin`, for functions that need a path.
pub(crate) fn resolve_path(input: &Path) -> &Path {
    if input.as_os_str() == STDIO_PATH { Path::new("/dev/stdin") } else { input }
}

pub(crate) fn read_error(input: &Path, reason: impl Display) -> CliError {
    if input.as_os_str() == STDIO_PATH {
        return CliError::local(format_args!("cannot read stdin: {reason}"));
    }
    CliError::local(format_args!("cannot read {}: {reason}", input.display()))
}
