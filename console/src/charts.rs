//! Charts as SVG. Colors come from the style sheet, so that they follow the theme.

use maud::{Markup, html};
use wire::Time;

use crate::components::tone;
use crate::format::{number, timestamp, words};
use crate::url::Url;

const LEFT: u64 = 56;
const TOP: u64 = 8;
const PLOT_HEIGHT: u64 = 100;
const MINUTE_WIDTH: u64 = 5;

/// One value for each minute of the last hour, with the class that colors it.
pub(crate) struct Series {
    pub(crate) class: &'static str,
    pub(crate) name: &'static str,
    pub(crate) points: Vec<(Time, u64)>,
}

/// Draws bars for each series, later ones in front.
pub(crate) fn last_hour(description: &str, series: &[Series], label: fn(u64) -> String) -> Markup {
    let top = axis_top(
        series.iter().flat_map(|line| &line.points).map(|point| point.1).max().unwrap_or(0),
    );
    let right = LEFT + 60 * MINUTE_WIDTH;
    let bottom = TOP + PLOT_HEIGHT;
    html! {
        svg.chart viewBox="0 0 360 128" role="img" aria-label=(description) {
            @for (value, y) in [(top, TOP), (top / 2, TOP + PLOT_HEIGHT / 2), (0, bottom)] {
                line.grid x1=(LEFT) x2=(right) y1=(y) y2=(y) {}
                text x=(LEFT - 6) y=(y + 4) text-anchor="end" { (label(value)) }
            }
            @for Series { class, name, points } in series {
                @for (minute, (start, value)) in (0..).zip(points).filter(|(_, point)| point.1 > 0) {
                    @let height = scale(*value, top, PLOT_HEIGHT).max(1);
                    rect.(class) x=(LEFT + minute * MINUTE_WIDTH) y=(bottom - height)
                        width=(MINUTE_WIDTH - 1) height=(height) {
                        title { (&timestamp(*start)[11..16]) " UTC, " (name) ": " (label(*value)) }
                    }
                }
            }
            text x=(LEFT) y=(bottom + 16) { "1 hour ago" }
            text x=(right) y=(bottom + 16) text-anchor="end" { "now" }
        }
    }
}

/// Draws a bar for each count, largest first, with a link to the items that it counts.
pub(crate) fn distribution(
    counts: &std::collections::BTreeMap<String, u64>,
    link: impl Fn(&str) -> Url,
) -> Markup {
    let mut counts: Vec<_> = counts.iter().collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
    let largest = counts.first().map_or(0, |count| *count.1);
    html! {
        .distribution {
            @for (name, count) in counts {
                a href=(link(name)) { (words(name)) }
                (bar(*count, largest, tone(name)))
                span { (number(*count)) }
            }
        }
    }
}

/// A horizontal bar next to a number. Screen readers skip it.
pub(crate) fn bar(value: u64, largest: u64, class: &str) -> Markup {
    let percent = scale(value, largest, 100).max(u64::from(value > 0));
    html! { svg.bar aria-hidden="true" { rect.(class) width={ (percent) "%" } height="100%" rx="2" {} } }
}

/// A bar that covers the part of `whole` from `start` to `end`.
pub(crate) fn interval((start, end): (Time, Time), whole: (Time, Time), class: &str) -> Markup {
    let position =
        |at: Time| scale(at.0.saturating_sub(whole.0.0), whole.1.0.saturating_sub(whole.0.0), 1000);
    let left = position(start).min(990);
    let width = position(end).saturating_sub(left).max(10);
    html! {
        svg.bar.timeline viewBox="0 0 1000 10" preserveAspectRatio="none" aria-hidden="true" {
            rect.track width="1000" height="10" {}
            rect.(class) x=(left) width=(width) height="10" {}
        }
    }
}

fn scale(value: u64, largest: u64, size: u64) -> u64 {
    let scaled = u128::from(value.min(largest)) * u128::from(size) / u128::from(largest.max(1));
    u64::try_from(scaled).unwrap_or(size)
}

/// The smallest round number that is at least `value`, and whose half is round too.
fn axis_top(value: u64) -> u64 {
    let candidates =
        (0..19).flat_map(|power| [2, 4, 6, 10].map(|factor| factor * 10_u64.pow(power)));
    candidates.into_iter().find(|top| *top >= value).unwrap_or(u64::MAX)
}

#[test]
fn axes_are_round_and_values_stay_inside_them() {
    assert_eq!([0, 3, 10, 11, 6_001, u64::MAX].map(axis_top), [2, 4, 10, 20, 10_000, u64::MAX]);
    assert_eq!(
        [scale(0, 0, 100), scale(5, 10, 100), scale(11, 10, 100), scale(u64::MAX, u64::MAX, 100)],
        [0, 50, 100, 100]
    );
}
