//! Prints notices and warnings to stderr.

use std::io::{self, Write};

use crate::display::page::{OutputLayout, Page};

/// Warns that benchmark results are misleading if this is a debug build.
pub fn warn_if_unoptimized() {
    if cfg!(debug_assertions) {
        notice(
            "note: this build is not fully optimized and runs several times slower than a release. \
             To measure speed, use `cargo run --release` or `cargo install --locked --path node`.",
        );
    }
}

/// Prints a message to stderr, ignoring write errors such as a closed pipe.
pub(crate) fn notice(page: impl Into<Page>) {
    let text = page.into().render(OutputLayout::on_stderr());
    let _ = writeln!(io::stderr(), "{}", text.trim_end());
}
