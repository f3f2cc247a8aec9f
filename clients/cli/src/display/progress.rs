//! Progress bars for large transfers and for many requests.

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

/// The minimum transfer size, in bytes, that gets a progress bar.
const MIN_BYTES_FOR_BAR: u64 = 16 * 1024 * 1024;
const MIN_REQUESTS_FOR_BAR: usize = 100;

/// A progress bar for a large transfer. It draws on stderr, and only on a terminal.
pub fn progress(length: u64) -> ProgressBar {
    if length < MIN_BYTES_FOR_BAR {
        return ProgressBar::hidden();
    }
    let style = "{bar:32} {bytes}/{total_bytes} {binary_bytes_per_sec} {eta}";
    let style = ProgressStyle::with_template(style).expect("the template is well-formed");
    ProgressBar::new(length).with_style(style)
}

/// A progress bar for many requests. It draws on stderr, and only on a terminal.
pub(crate) fn count_progress(activity: &'static str, count: usize) -> ProgressBar {
    if count < MIN_REQUESTS_FOR_BAR {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("{msg} {bar:32} {pos}/{len} {eta}");
    let style = style.expect("the template is well-formed");
    let bar = ProgressBar::new(count as u64).with_style(style).with_message(activity);
    bar.with_finish(ProgressFinish::AndClear)
}
