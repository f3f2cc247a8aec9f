//! The timeline, which stacks the nodes' lanes, throughput and latency on one time axis.

use std::collections::BTreeSet;

use maud::{Markup, html};

use super::axis::TimeAxis;
use super::{Report, Sample, charts, labels, lanes};
use crate::units::count;

const OVERVIEW_WIDTH_PX: usize = 1000;
const DETAIL_SAMPLE_WIDTH_PX: usize = 16;
/// The height of the violation markers above the panels, and of the time labels below them.
const MARGIN_PX: usize = 20;

/// One horizontal band of the timeline. Its vertical coordinates start at its own top.
pub(super) struct Panel {
    pub(super) height_px: usize,
    /// The left column, which stays in place when the plot scrolls.
    pub(super) labels: Markup,
    pub(super) plot: Markup,
}

pub(super) fn section(report: &Report) -> Markup {
    let statistics = &report.statistics;
    let end = report.injected_faults().map(|fault| fault.ended).fold(statistics.duration, u64::max);
    let detail_px = statistics.detail_samples.len() * DETAIL_SAMPLE_WIDTH_PX;
    html! {
        section {
            h2 { "Timeline" }
            @if end == 0 {
                p.note { "No workload operations or faults were recorded." }
            } @else {
                (lane_legend(report))
                (draw(report, &statistics.samples, TimeAxis { end, width_px: OVERVIEW_WIDTH_PX }))
                (chart_legend(report))
                @if detail_px > 0 {
                    details style={ "--plot-width:" (detail_px) "px" } {
                        summary { "Zoom in and scroll through the run" }
                        @let axis = TimeAxis { end, width_px: detail_px };
                        (draw(report, &statistics.detail_samples, axis))
                    }
                }
                p.note {
                    "Hover for details. Operations are plotted when they return. The final reads "
                    "are not plotted. Latency includes retries and omits failed operations."
                }
            }
        }
    }
}

fn draw(report: &Report, samples: &[Sample], axis: TimeAxis) -> Markup {
    let charts = [charts::throughput(samples, axis), charts::latency(samples, axis)];
    let charts_px: usize = charts.iter().map(|chart| chart.height_px).sum();
    let mut bottom = if report.violations().next().is_some() { MARGIN_PX } else { 0 };
    let mut panels = Vec::new();
    for panel in lanes::panels(report, axis).into_iter().chain(charts) {
        let transform = format!("translate(0 {bottom})");
        bottom += panel.height_px;
        panels.push((transform, panel));
    }
    let height = bottom + MARGIN_PX + 4;
    html! {
        div.timeline {
            svg.labels height=(height) {
                @for (transform, panel) in &panels { g transform=(transform) { (panel.labels) } }
            }
            div.scroll {
                svg.plot height=(height) aria-label="Faults, leaders, throughput and latency" {
                    (axis.grid(bottom + MARGIN_PX))
                    @for (transform, panel) in &panels { g transform=(transform) { (panel.plot) } }
                    svg y=(bottom - charts_px) height=(charts_px) {
                        (charts::tooltips(samples, axis))
                    }
                    (violation_markers(report, axis, bottom))
                }
            }
        }
    }
}

fn violation_markers(report: &Report, axis: TimeAxis, bottom: usize) -> Markup {
    // Where markers overlap, the lowest number is drawn last so that it is on top.
    let violations: Vec<_> = report.violations().collect();
    html! {
        @for (number, check, violation) in violations.into_iter().rev() {
            @if let Some(wrong) = violation.operations.last() {
                @let x = axis.x(wrong.returned);
                a.marker href={ "#violation-" (number) } {
                    title {
                        (check.id()) " at " (labels::clock_millis(wrong.returned)) ": "
                        (violation.message)
                    }
                    line x1=(x) x2=(x) y1="9" y2=(bottom) {}
                    circle cx=(x) cy="9" r="9" {}
                    text.centered x=(x) y="13" { (number) }
                }
            }
        }
    }
}

fn lane_legend(report: &Report) -> Markup {
    let categories: BTreeSet<_> = report.injected_faults().map(|fault| fault.category).collect();
    html! {
        p.legend {
            @if !report.leaders.is_empty() { span.swatch.thin.leader { "leader" } }
            @for name in categories.into_iter().map(labels::category) {
                span.swatch.(name) { (name) }
            }
            @if report.violations().any(|(.., violation)| !violation.operations.is_empty()) {
                span.swatch.violation { "violation" }
            }
        }
    }
}

fn chart_legend(report: &Report) -> Markup {
    let outcomes = report.statistics.outcomes;
    html! {
        p.legend {
            span.swatch.succeeded { (count(outcomes.succeeded)) " succeeded" }
            span.swatch.rejected { (count(outcomes.rejected)) " rejected as expected" }
            span.swatch.failed { (count(outcomes.failed)) " failed" }
            span.swatch.thin.p50 { "p50 latency" }
            span.swatch.thin.p99 { "p99 latency" }
        }
    }
}
