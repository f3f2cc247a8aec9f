//! A progress bar for large transfers.

use indicatif::{ProgressBar, ProgressStyle};

/// The minimum transfer size, in bytes, that gets a progress bar.
const MIN_BYTES_FOR_BAR: u64 = 16 * 1024 * 1024;

/// A progress bar for a large transfer. It draws on stderr, and only on a terminal.
pub fn progress(length: u64) -> ProgressBar {
    if length < MIN_BYTES_FOR_BAR {
        return ProgressBar::hidden();
    }
    let style = "{bar:32} {bytes}/{total_bytes} {binary_bytes_per_sec} {eta}";
    let style = ProgressStyle::with_template(style).expect("the template is well-formed");
    ProgressBar::new(length).with_style(style)
}
