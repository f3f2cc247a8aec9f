//! Draws the operations of a violation as intervals, with the faults that were active then.

use std::ops::Range;

use maud::{Markup, html};

use super::axis::{float, percent};
use super::{FaultRecord, Report, labels};
use crate::history::{Nanos, Operation, Outcome};
use crate::units::{count, count_of};

/// A lost write can precede the read that reveals it by hundreds of faults.
const FAULTS_SHOWN_MAX: usize = 4;
/// The width that the label of the time between two events needs.
const EVENT_SPACING_MIN_PX: usize = 48;

pub(super) fn section(report: &Report) -> Markup {
    let violations: Vec<_> = report.violations().collect();
    let total: usize = report.checks.iter().map(|check| check.violation_count).sum();
    html! {
        @if !violations.is_empty() {
            section.violations {
                h2 {
                    (count_of(total, "violation"))
                    @if total > violations.len() { ", " (count(violations.len())) " shown" }
                }
                @for of_check in violations.chunk_by(|(_, a, _), (_, b, _)| a == b) {
                    @for (index, (number, check, violation)) in of_check.iter().enumerate() {
                        details open[index == 0] {
                            summary {
                                span.badge.violation { (number) } " "
                                b { (check.id()) } " " (check.title())
                                @if let Some(wrong) = violation.operations.last() {
                                    @let time = labels::clock_millis(wrong.returned);
                                    span.note { " · violated at " (time) }
                                }
                            }
                            // A link to an element inside `details` opens it.
                            p.message id={ "violation-" (number) } { (violation.message) }
                            (draw(report, &violation.operations))
                        }
                    }
                }
            }
        }
    }
}

fn draw(report: &Report, operations: &[Operation]) -> Markup {
    let times = || operations.iter().flat_map(|it| [it.called, it.returned]);
    let (Some(start), Some(end)) = (times().min(), times().max()) else { return html! {} };
    let mut active: Vec<_> =
        report.injected_faults().filter(|it| it.started <= end && it.ended >= start).collect();
    active.sort_by_key(|fault| fault.ended);
    let (omitted, faults) = active.split_at(active.len().saturating_sub(FAULTS_SHOWN_MAX));
    let fault_times = faults.iter().flat_map(|it| [it.started, it.ended]);
    let axis = EventAxis::new(times().chain(fault_times.filter(|it| (start..end).contains(it))));
    html! {
        div.scroll {
            div.intervals style={ "--plot-width:" (axis.0.len() * EVENT_SPACING_MIN_PX) "px" } {
                @for (number, operation) in (1..).zip(operations) {
                    div.wrong[number == operations.len()] { (operation_row(operation, &axis)) }
                }
                @for fault in faults { div { (fault_row(fault, &axis)) } }
                div {
                    p.note { "Time between events, from " (labels::clock_millis(start)) }
                    (axis.gaps())
                }
            }
        }
        p.note {
            "Each operation's bar runs from its call to its return. "
            "Events are in order, but not to scale."
            @if operations.iter().any(may_apply_later) {
                " A dashed line shows that a write may have taken effect later."
            }
            @if !omitted.is_empty() {
                " Not shown: " (count_of(omitted.len(), "earlier fault")) "."
            }
            @if active.is_empty() && report.run.is_some() { " No fault was active." }
        }
    }
}

fn may_apply_later(operation: &Operation) -> bool {
    operation.outcome == Outcome::Unknown && !operation.action.is_read()
}

fn operation_row(operation: &Operation, axis: &EventAxis) -> Markup {
    let period = operation.called..operation.returned;
    html! {
        p {
            span.result { b { (operation.action) } " → " (operation.outcome) }
            br; span.note { (labels::context(operation)) }
        }
        svg {
            (axis.bar(&period, "operation", &labels::call_and_return(operation)))
            @if may_apply_later(operation) {
                line.pending x1=(percent(axis.fraction(period.end))) x2="100%" y1="23" y2="23" {}
            }
        }
    }
}

fn fault_row(fault: &FaultRecord, axis: &EventAxis) -> Markup {
    let category = labels::category(fault.category);
    html! {
        p {
            span.swatch.(category) { (fault.description) }
            br; span.note { "fault on " (labels::targets(fault)) }
        }
        svg { (axis.bar(&(fault.started..fault.ended), category, &labels::fault_tooltip(fault))) }
    }
}

/// An axis that spaces events evenly. A violation depends only on the order of events, and on a
/// linear axis one slow operation would shrink all the others to nothing.
struct EventAxis(Vec<Nanos>);

impl EventAxis {
    fn new(times: impl IntoIterator<Item = Nanos>) -> Self {
        let mut times: Vec<_> = times.into_iter().collect();
        times.sort_unstable();
        times.dedup();
        Self(times)
    }

    /// The position of `time`, from 0 to 1. Only times outside all events are at the very edges.
    fn fraction(&self, time: Nanos) -> f64 {
        self.0.binary_search(&time).map_or_else(float, |index| float(index) + 0.5)
            / float(self.0.len())
    }

    fn middle(&self, period: &Range<Nanos>) -> String {
        percent(self.fraction(period.start).midpoint(self.fraction(period.end)))
    }

    fn bar(&self, period: &Range<Nanos>, class: &str, tooltip: &str) -> Markup {
        let left = self.fraction(period.start);
        let width = (self.fraction(period.end) - left).max(0.002);
        html! {
            @for x in self.0.iter().map(|&time| percent(self.fraction(time))) {
                line.grid x1=(x) x2=(x) y2="100%" {}
            }
            g.bar {
                title { (tooltip) }
                rect.(class) x=(percent(left)) width=(percent(width)) y="12" height="22" rx="3" {}
                text.centered x=(self.middle(period)) y="27" { (labels::length(period)) }
            }
        }
    }

    fn gaps(&self) -> Markup {
        html! {
            svg {
                @for gap in self.0.windows(2).map(|pair| pair[0]..pair[1]) {
                    text.centered x=(self.middle(&gap)) y="17" { (labels::length(&gap)) }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_keep_their_order_and_are_evenly_spaced_whatever_their_distance() {
        let axis = EventAxis::new([9_000_000, 10, 11, 11, 5000]);
        assert_eq!(
            [0, 10, 11, 5000, 9_000_000, 9_000_001].map(|time| percent(axis.fraction(time))),
            [0.0, 0.125, 0.375, 0.625, 0.875, 1.0].map(percent),
        );
    }
}
