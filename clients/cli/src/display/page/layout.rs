//! Determines the width available for text output.

use std::io;
use std::os::fd::AsFd;

use terminal_size::{Width, terminal_size_of};

/// The constraints for laying out text output.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OutputLayout {
    /// The terminal width, or `None` when writing to a pipe or a file.
    pub(crate) width: Option<u16>,
    /// Whether `-o wide` was given, which shows all columns and details.
    pub(crate) wide: bool,
}

impl OutputLayout {
    pub(crate) fn on_stdout(wide: bool) -> Self {
        Self { width: width_of(io::stdout()), wide }
    }

    pub(crate) fn on_stderr() -> Self {
        Self { width: width_of(io::stderr()), wide: false }
    }

    pub(super) fn is_too_narrow_for(self, width: usize) -> bool {
        self.width.is_some_and(|window| width > usize::from(window))
    }
}

fn width_of(stream: impl AsFd) -> Option<u16> {
    terminal_size_of(stream).map(|(Width(width), _)| width)
}
