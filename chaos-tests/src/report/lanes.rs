//! The timeline's lane for each node, which shows its terms as leader and its faults.

use std::ops::Range;

use maud::{Markup, html};

use super::axis::{TimeAxis, float};
use super::timeline::Panel;
use super::{FaultRecord, LeaderChange, Report, labels};
use crate::history::Nanos;

const FAULTS_TOP_PX: usize = 11;
const LABELLED_ROW_PX: usize = 20;
const UNLABELLED_ROW_PX: usize = 11;
const CHARACTER_WIDTH_PX: usize = 6;
/// With less width than this for each fault of the run, labels would hide the bars.
const LABELLED_PX_PER_FAULT_MIN: usize = 8;

pub(super) fn panels(report: &Report, axis: TimeAxis) -> Vec<Panel> {
    let Some(run) = &report.run else { return Vec::new() };
    (0..run.nodes).map(|node| lane(report, node, run.zones.get(node), axis)).collect()
}

fn lane(report: &Report, node: usize, zone: Option<&String>, axis: TimeAxis) -> Panel {
    // A fault without target nodes affects the whole cluster.
    let affects_node = |fault: &&FaultRecord| fault.nodes.is_empty() || fault.nodes.contains(&node);
    let rows = stack(report.injected_faults().filter(affects_node).collect());
    let labelled = report.injected_faults().count() * LABELLED_PX_PER_FAULT_MIN <= axis.width_px;
    let row_px = if labelled { LABELLED_ROW_PX } else { UNLABELLED_ROW_PX };
    let height_px = FAULTS_TOP_PX + (rows.len() * row_px).max(LABELLED_ROW_PX) + 6;
    let plot = html! {
        rect.lane width="100%" height=(height_px - 4) rx="3" {}
        @for term in terms(&report.leaders, node, axis.end) {
            rect.leader x=(axis.x(term.start)) width=(axis.width(&term)) y="3" height="5" {
                title { (labels::node(node)) " is the leader\n" (labels::period(&term)) }
            }
        }
        @for (index, row) in rows.iter().enumerate() {
            @let next_starts = row.iter().skip(1).map(|fault| fault.started).chain([axis.end]);
            g transform={ "translate(0 " (FAULTS_TOP_PX + index * row_px) ")" } {
                @for (fault, next_start) in row.iter().zip(next_starts) {
                    rect.fault.(labels::category(fault.category)) x=(axis.x(fault.started))
                        width=(axis.width(&(fault.started..fault.ended)))
                        height=(row_px - 3) rx="2" {
                        title { (labels::fault_tooltip(fault)) }
                    }
                    @if labelled { (label(fault, next_start, axis)) }
                }
            }
        }
    };
    let labels = html! {
        text.name y="15" { (labels::node(node)) }
        @if let Some(zone) = zone { svg { text y="28" { (zone) } } }
    };
    Panel { height_px, labels, plot }
}

/// Names a fault inside its bar if there is room, or else in the free space up to `limit`.
fn label(fault: &FaultRecord, limit: Nanos, axis: TimeAxis) -> Markup {
    let bar = fault.started..fault.ended;
    let beside = fault.ended..limit;
    let both = fault.started..limit;
    let fits = |(text, period): &(&String, &Range<Nanos>)| {
        float((text.chars().count() + 1) * CHARACTER_WIDTH_PX) <= axis.pixels(period)
    };
    let choices = [
        (&fault.description, &bar),
        (&fault.kind, &bar),
        (&fault.kind, &beside),
        (&fault.kind, &both),
    ];
    html! {
        @if let Some((text, space)) = choices.into_iter().find(fits) {
            // The nested `svg` clips the text if the window is narrower than expected.
            svg.fault-label x=(axis.x(space.start)) width=(axis.width(&(space.start..limit))) {
                text x="4" y="12.5" { (text) }
            }
        }
    }
}

/// Distributes faults over as few rows as possible, so that no two in a row overlap.
fn stack(mut faults: Vec<&FaultRecord>) -> Vec<Vec<&FaultRecord>> {
    faults.sort_by_key(|fault| fault.started);
    let mut rows: Vec<Vec<&FaultRecord>> = Vec::new();
    for fault in faults {
        match rows.iter_mut().find(|row| row.last().is_some_and(|it| it.ended <= fault.started)) {
            Some(row) => row.push(fault),
            None => rows.push(vec![fault]),
        }
    }
    rows
}

/// The periods before `end` in which `node` was the leader.
fn terms(changes: &[LeaderChange], node: usize, end: Nanos) -> Vec<Range<Nanos>> {
    let ends = changes.iter().skip(1).map(|next| next.at.min(end)).chain([end]);
    changes
        .iter()
        .zip(ends)
        .filter(|(change, _)| change.node == Some(node) && change.at < end)
        .map(|(change, term_end)| change.at..term_end)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::tests::{MILLISECOND, fault};

    #[test]
    fn overlapping_faults_get_separate_rows_and_free_rows_are_reused() {
        let faults = [10..12, 0..10, 2..4, 3..6, 5..11].map(fault);
        let starts: Vec<Vec<_>> = stack(faults.iter().collect())
            .iter()
            .map(|row| row.iter().map(|fault| fault.started / MILLISECOND).collect())
            .collect();
        assert_eq!(starts, [vec![0, 10], vec![2, 5], vec![3]]);
    }

    #[test]
    fn a_term_ends_at_the_next_change_or_at_the_end_of_the_axis() {
        let changes = [(0, Some(0)), (3, None), (4, Some(1)), (7, Some(0)), (12, Some(2))]
            .map(|(at, node)| LeaderChange { at, node });
        assert_eq!(terms(&changes, 0, 10), [0..3, 7..10]);
        assert_eq!(terms(&changes, 2, 10), []);
    }
}
