//! The HTML page of a report. It has no scripts and loads no other files.

use maud::{DOCTYPE, Markup, PreEscaped, html};

use super::{Report, fault_tables, labels, timeline, violation};
use crate::checks::Verdict;
use crate::units::{count, count_of};

pub(super) fn render(report: &Report) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta http-equiv="Content-Security-Policy"
                    content="default-src 'none'; style-src 'unsafe-inline'";
                title { (report.scenario) ": " (report.verdict.as_str()) " · Chaos report" }
                style { (PreEscaped(include_str!("style.css"))) }
            }
            body {
                (header(report))
                main {
                    (figures(report))
                    (fault_tables::not_run(report))
                    (violation::section(report))
                    (timeline::section(report))
                    (checks(report))
                    (fault_tables::section(report))
                }
            }
        }
    }
}

fn header(report: &Report) -> Markup {
    let not_passed = report.checks.iter().filter(|check| check.verdict > Verdict::Passed);
    html! {
        header {
            p.note {
                "Strongroom chaos report"
                @if let Some(run) = &report.run {
                    " · " (count_of(run.nodes, "node")) " · seed " (run.seed)
                    " · " (run.version) " · " (run.started_at)
                }
            }
            h1 { (report.scenario) " " (badge(report.verdict)) }
            p { (report.description) }
            @for check in not_passed {
                p {
                    (badge(check.verdict)) " " b { (check.id.id()) } " "
                    @if check.verdict == Verdict::Violation { (check.id.title()) }
                    @else { (check.summary) }
                }
            }
            p.command { span.note { "Repeat with" } code { (report.command) } }
        }
    }
}

fn figures(report: &Report) -> Markup {
    let statistics = &report.statistics;
    let leader_hits = report.injected_faults().filter(|fault| fault.hit_leader).count();
    let figure = |name: &str, value: String, note: String| {
        html! { div { dt { (name) } dd.value { (value) } dd.note { (note) } } }
    };
    html! {
        dl.figures {
            (figure("Operations", count(report.operations),
                format!("in {}", labels::duration(statistics.duration))))
            (figure("Failed operations", count(statistics.outcomes.failed),
                format!("{} retried overall", count(statistics.retried))))
            @if report.run.is_some() {
                (figure("Faults", count(report.injected_faults().count()),
                    format!("{} hit the leader", count(leader_hits))))
                (figure("Leader changes", count(report.leader_changes()), "seen by polling".into()))
            }
            @if let Some(latency) = statistics.latency {
                (figure("Median latency", labels::duration(latency.p50),
                    format!("p99 {}", labels::duration(latency.p99))))
            }
            @if let Some(gap) = &statistics.longest_gap {
                (figure("Longest gap", labels::length(gap),
                    format!("no success from {}", labels::clock(gap.start))))
            }
        }
    }
}

fn checks(report: &Report) -> Markup {
    let first_violation = |id| report.violations().find(|&(_, check, _)| check == id);
    html! {
        section {
            h2 { "Checks" }
            table.checks {
                @for check in &report.checks {
                    tr {
                        td { (badge(check.verdict)) }
                        th scope="row" { (check.id.id()) }
                        td { (check.id.title()) }
                        td.note {
                            @if let Some((number, ..)) = first_violation(check.id) {
                                a href={ "#violation-" (number) } {
                                    (count_of(check.violation_count, "violation"))
                                }
                                " · "
                            }
                            (check.summary)
                        }
                    }
                }
            }
        }
    }
}

fn badge(verdict: Verdict) -> Markup {
    html! { span.badge.(verdict.as_str().replace(' ', "-")) { (verdict.as_str()) } }
}
