//! The horizontal axis of the timeline.
//!
//! Horizontal positions are percentages and vertical positions are pixels, so a drawing follows
//! the window's width while its text keeps its size.

use std::ops::Range;

use maud::{Markup, html};

use super::labels;
use crate::history::Nanos;

pub(super) const SECOND: Nanos = 1_000_000_000;
const TICK_SPACING_MIN_PX: usize = 70;

/// A linear axis that starts at time zero.
#[derive(Clone, Copy)]
pub(super) struct TimeAxis {
    pub(super) end: Nanos,
    /// The expected width on screen, which decides how many ticks and labels fit.
    pub(super) width_px: usize,
}

impl TimeAxis {
    /// The position of `time`, from 0 to 1. A time after the axis ends is drawn at the end.
    pub(super) fn fraction(self, time: Nanos) -> f64 {
        seconds(time.min(self.end)) / seconds(self.end.max(1))
    }

    pub(super) fn x(self, time: Nanos) -> String {
        percent(self.fraction(time))
    }

    pub(super) fn pixels(self, period: &Range<Nanos>) -> f64 {
        (self.fraction(period.end) - self.fraction(period.start)) * float(self.width_px)
    }

    /// The width of `period`, enlarged if it would be too narrow to see.
    pub(super) fn width(self, period: &Range<Nanos>) -> String {
        percent(self.pixels(period).max(1.5) / float(self.width_px))
    }

    /// Draws vertical grid lines, with their labels at `label_y`.
    pub(super) fn grid(self, label_y: usize) -> Markup {
        let step = time_step(self.end, (self.width_px / TICK_SPACING_MIN_PX) as u64);
        html! {
            @for time in (0..=self.end / step).map(|index| index * step) {
                line.grid x1=(self.x(time)) x2=(self.x(time)) y2=(label_y - 14) {}
                text.centered x=(self.x(time)) y=(label_y) {
                    @if step < SECOND { (labels::duration(time)) } @else { (labels::clock(time)) }
                }
            }
        }
    }
}

/// The shortest round duration that divides `length` into at most `parts` parts.
pub(super) fn time_step(length: Nanos, parts: u64) -> Nanos {
    let shortest = length.div_ceil(parts.max(1));
    let fractions = [10, 5, 2].map(|divisor| SECOND / divisor);
    let multiples = [1, 2, 5, 10, 15, 30, 60, 120, 300].map(|seconds| seconds * SECOND);
    (fractions.into_iter().chain(multiples).find(|&step| step >= shortest))
        .or(shortest.checked_next_multiple_of(600 * SECOND))
        .unwrap_or(shortest)
}

pub(super) fn percent(fraction: f64) -> String {
    format!("{:.3}%", fraction * 100.0)
}

pub(super) fn seconds(time: Nanos) -> f64 {
    std::time::Duration::from_nanos(time).as_secs_f64()
}

#[expect(clippy::cast_precision_loss, reason = "counts and pixels are far below 2^53")]
pub(super) fn float(number: usize) -> f64 {
    number as f64
}
