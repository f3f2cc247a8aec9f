//! What a person is told beside the answer: on stderr.

use std::io::{self, Write};

use crate::page::{Page, Room};

/// Warns that speed measured with this program says little, if it was built with the development profile.
pub fn warn_if_unoptimized() {
    if cfg!(debug_assertions) {
        notice(
            "note: this build is not fully optimized and runs several times slower than a release. \
             To measure speed, use `cargo run --release` or `cargo install --locked --path node`.",
        );
    }
}

/// Nobody has to read it: a closed stderr is no failure.
pub(crate) fn notice(page: impl Into<Page>) {
    let text = page.into().in_room(Room::on_stderr());
    let _ = writeln!(io::stderr(), "{}", text.trim_end());
}
