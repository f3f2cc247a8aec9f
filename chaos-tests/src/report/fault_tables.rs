//! The page's tables of faults.

use maud::{Markup, html};

use super::{FaultRecord, FaultStatistics, Report, labels};
use crate::units::{count, count_of};

pub(super) fn section(report: &Report) -> Markup {
    let kinds = &report.statistics.faults_by_kind;
    html! {
        @if !report.faults.is_empty() {
            section {
                h2 { "Faults" }
                @if !kinds.is_empty() { (by_kind(kinds)) }
                details {
                    summary { "Full schedule: " (count_of(report.faults.len(), "fault")) }
                    (schedule(&report.faults))
                }
            }
        }
    }
}

/// Warns about the faults that were not injected, if there are any.
pub(super) fn not_run(report: &Report) -> Markup {
    let reasons = report.faults_not_run();
    html! {
        @if !reasons.is_empty() {
            section.warning {
                h2 { (count_of(reasons.values().sum(), "fault")) " not run" }
                @for ((kind, reason), times) in reasons {
                    p { b { (kind) } " (" (count_of(times, "time")) "): " (reason) }
                }
                p.note { "The verdict covers only the faults that were injected." }
            }
        }
    }
}

fn by_kind(kinds: &[FaultStatistics]) -> Markup {
    let columns = ["Kind", "Injected", "Hit the leader", "Median time to success", "Worst"];
    let cell = |time: Option<_>| time.map_or("–".into(), labels::duration);
    html! {
        div.scroll { table.numbers {
            thead { tr {
                @for name in columns {
                    th { (name) }
                }
            } }
            @for kind in kinds {
                tr {
                    td { span.swatch.(labels::category(kind.category)) { (kind.kind) } }
                    td { (count(kind.count)) }
                    td { (count(kind.leader_hits)) }
                    td { (cell(kind.time_to_success.map(|it| it.p50))) }
                    td {
                        @if kind.without_success > 0 {
                            "no success after " (count_of(kind.without_success, "fault"))
                        } @else {
                            (cell(kind.time_to_success.map(|it| it.max)))
                        }
                    }
                }
            }
        } }
        p.note {
            "Time to success runs from the start of a fault that hit the leader until an operation "
            "called after that start succeeds. It includes the effect of overlapping faults."
        }
    }
}

fn schedule(faults: &[FaultRecord]) -> Markup {
    html! {
        div.scroll { table.schedule {
            thead { tr {
                @for name in ["Planned", "Started", "Lasted", "Fault", "Nodes", "Observations"] {
                    th { (name) }
                }
            } }
            @for fault in faults {
                @let name = html! {
                    td { span.swatch.(labels::category(fault.category)) { (fault.description) } }
                };
                tr {
                    td { (labels::clock_millis(fault.planned)) }
                    @if let Some(reason) = &fault.not_run {
                        td colspan="2" { span.badge.inconclusive { "not run" } }
                        (name)
                        td.note colspan="2" { (reason) }
                    } @else {
                        td { (labels::clock_millis(fault.started)) }
                        td { (labels::length(&(fault.started..fault.ended))) }
                        (name)
                        td { (labels::targets(fault)) }
                        td.note { (fault.observations.join("; ")) }
                    }
                }
            }
        } }
    }
}
