//! The wording that the page and the terminal summary share.

use std::ops::Range;
use std::time::Duration;

use super::axis::SECOND;
use super::{FaultCategory, FaultRecord};
use crate::history::{Nanos, Operation};
use crate::units;

pub(super) fn duration(nanos: Nanos) -> String {
    units::duration(Duration::from_nanos(nanos))
}

pub(super) fn length(period: &Range<Nanos>) -> String {
    duration(period.end.saturating_sub(period.start))
}

/// A time in the run, as in `1:05`.
pub(super) fn clock(time: Nanos) -> String {
    format!("{}:{:02}", time / SECOND / 60, time / SECOND % 60)
}

/// A time in the run, as in `1:05.250`.
pub(super) fn clock_millis(time: Nanos) -> String {
    format!("{}.{:03}", clock(time), time % SECOND / 1_000_000)
}

/// An operation's call and return, precise enough to show the order of consecutive operations.
pub(super) fn call_and_return(operation: &Operation) -> String {
    let micros = |time| format!("{}.{:06}", clock(time), time % SECOND / 1000);
    format!("{} to {}", micros(operation.called), micros(operation.returned))
}

pub(super) fn period(period: &Range<Nanos>) -> String {
    format!("{} for {}", clock_millis(period.start), length(period))
}

pub(super) fn node(index: usize) -> String {
    format!("n{}", index + 1)
}

pub(super) fn targets(fault: &FaultRecord) -> String {
    let names: Vec<_> = fault.nodes.iter().copied().map(node).collect();
    let names = if names.is_empty() { "cluster".to_owned() } else { names.join(", ") };
    match (fault.hit_leader, fault.nodes.len()) {
        (false, _) => names,
        (true, 1) => names + " (leader)",
        (true, _) => names + " (including the leader)",
    }
}

pub(super) fn fault_tooltip(fault: &FaultRecord) -> String {
    let mut lines =
        vec![fault.description.clone(), targets(fault), period(&(fault.started..fault.ended))];
    lines.extend_from_slice(&fault.observations);
    lines.join("\n")
}

/// The category's name, which is also the CSS class that sets its colour.
pub(super) fn category(category: FaultCategory) -> &'static str {
    match category {
        FaultCategory::Process => "process",
        FaultCategory::Network => "network",
        FaultCategory::Disk => "disk",
        FaultCategory::Clock => "clock",
        FaultCategory::Hsm => "HSM",
        FaultCategory::Bucket => "bucket",
        FaultCategory::Maintenance => "maintenance",
    }
}

/// An operation's client, node and subject, as in `client 3, n2, key orders`.
pub(super) fn context(operation: &Operation) -> String {
    let mut parts = vec![format!("client {}", operation.client), node(operation.node as usize)];
    parts.extend((!operation.key.is_empty()).then(|| format!("key {}", operation.key)));
    parts.extend(operation.principal.as_ref().map(|name| format!("principal {name}")));
    parts.extend((operation.attempts > 1).then(|| format!("{} attempts", operation.attempts)));
    parts.extend(operation.last_error.as_ref().map(|code| format!("last error {code}")));
    parts.extend(operation.final_read.then(|| "final read".to_owned()));
    parts.join(", ")
}
