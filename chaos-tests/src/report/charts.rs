//! The timeline's throughput and latency charts.

use maud::{Markup, html};

use super::axis::{TimeAxis, float, seconds};
use super::timeline::Panel;
use super::{OutcomeCounts, Percentiles, Sample, labels};
use crate::history::Nanos;
use crate::units::count;

const HEIGHT_PX: usize = 150;
const TITLE_PX: usize = 38;

/// Draws operations per second as areas, stacked by outcome.
pub(super) fn throughput(samples: &[Sample], axis: TimeAxis) -> Panel {
    let rate =
        |sample: &Sample, count| float(count) / seconds(sample.period.end - sample.period.start);
    let peak = samples.iter().map(|it| rate(it, it.outcomes.total())).fold(1.0, f64::max);
    let ticks = linear_ticks(peak);
    let top = float(ticks.last().copied().unwrap_or(1));
    let edge = |count: fn(OutcomeCounts) -> usize| -> Vec<String> {
        let corners = |it| corners(it, rate(it, count(it.outcomes)) / top, axis);
        samples.iter().flat_map(corners).collect()
    };
    let edges = [
        edge(|_| 0),
        edge(|it| it.succeeded),
        edge(|it| it.succeeded + it.rejected),
        edge(OutcomeCounts::total),
    ];
    let areas = html! {
        @for (class, pair) in ["succeeded", "rejected", "failed"].iter().zip(edges.windows(2)) {
            polygon.(class) points={
                @for point in pair[0].iter().chain(pair[1].iter().rev()) { (point) " " }
            } {}
        }
    };
    let ticks: Vec<_> = ticks.into_iter().map(|tick| (float(tick) / top, count(tick))).collect();
    chart("Operations per second", &ticks, &areas, axis)
}

/// Draws p50 and p99 on a logarithmic scale. The lines break where no operation was served.
pub(super) fn latency(samples: &[Sample], axis: TimeAxis) -> Panel {
    let latencies = || samples.iter().filter_map(|sample| sample.latency);
    let decade = |time: Option<Nanos>| time.unwrap_or(0).max(1000).ilog10();
    let low = decade(latencies().map(|it| it.p50).min());
    let high = decade(latencies().map(|it| it.p99).max()).max(low) + 1;
    let power = |decade| 10_u64.saturating_pow(decade);
    let height =
        |time| (seconds(time) / seconds(power(low))).log10().max(0.0) / f64::from(high - low);
    let line = |class: &str, percentile: fn(Percentiles) -> Nanos| {
        html! {
            @for part in samples.split(|it| it.latency.is_none()).filter(|it| !it.is_empty()) {
                polyline.(class) points={
                    @for sample in part {
                        @let time = sample.latency.map_or(0, percentile);
                        (corners(sample, height(time), axis).join(" "))
                        " "
                    }
                } {}
            }
        }
    };
    let lines = html! { (line("p99", |it| it.p99)) (line("p50", |it| it.p50)) };
    let label = |time| match seconds(time) {
        whole @ 1.0.. => format!("{whole} s"),
        _ => labels::duration(time),
    };
    let ticks: Vec<_> = (low..=high).map(power).map(|time| (height(time), label(time))).collect();
    chart("Latency (log scale)", &ticks, &lines, axis)
}

/// Draws an invisible column with a tooltip over each sample.
pub(super) fn tooltips(samples: &[Sample], axis: TimeAxis) -> Markup {
    html! {
        @for Sample { period, outcomes, latency } in samples {
            rect.sample x=(axis.x(period.start)) width=(axis.width(period)) height="100%" {
                title {
                    (labels::period(period)) "\n" (count(outcomes.succeeded)) " succeeded, "
                    (count(outcomes.rejected)) " rejected, " (count(outcomes.failed)) " failed"
                    @if let Some(latency) = latency {
                        "\np50 " (labels::duration(latency.p50))
                        ", p99 " (labels::duration(latency.p99))
                    }
                }
            }
        }
    }
}

/// Adds a title and a vertical axis to `shapes`. Each tick is a height from 0 to 1 and a label.
fn chart(title: &str, ticks: &[(f64, String)], shapes: &Markup, axis: TimeAxis) -> Panel {
    let labels = html! {
        text.name y="23" { (title) }
        @for (height, label) in ticks {
            text x="100%" y=(y(*height)) dy="4" text-anchor="end" { (label) }
        }
    };
    let plot = html! {
        @for (height, _) in ticks { line.grid x2="100%" y1=(y(*height)) y2=(y(*height)) {} }
        // The points of a shape cannot be percentages, so a view box stretches them instead.
        svg height=(HEIGHT_PX) viewBox={ "0 0 " (axis.width_px) " " (HEIGHT_PX) }
            preserveAspectRatio="none" { (shapes) }
    };
    Panel { height_px: HEIGHT_PX, labels, plot }
}

/// The two ends of a horizontal line across `sample`, at a `height` from 0 to 1.
fn corners(sample: &Sample, height: f64, axis: TimeAxis) -> [String; 2] {
    [sample.period.start, sample.period.end]
        .map(|time| format!("{:.0},{}", axis.pixels(&(0..time)), y(height)))
}

fn y(height: f64) -> String {
    format!("{:.1}", float(HEIGHT_PX) - height * float(HEIGHT_PX - TITLE_PX))
}

/// At most six round numbers, evenly spaced from zero to `peak` or just above it.
fn linear_ticks(peak: f64) -> Vec<usize> {
    let mut steps = (0..18).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_usize.pow(power)));
    let step = steps.find(|step| float(step * 5) >= peak).unwrap_or(1);
    (0..=5).map(|index| index * step).filter(|&tick| float(tick) < peak + float(step)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_tick_is_the_first_that_covers_the_peak() {
        assert_eq!(linear_ticks(1.0), [0, 1]);
        assert_eq!(linear_ticks(300.0), [0, 100, 200, 300]);
        assert_eq!(linear_ticks(501.0), [0, 200, 400, 600]);
    }
}
