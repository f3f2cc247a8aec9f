//! Logs one line for each slow request, at a limited rate.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use model_types::NodeId;
use telemetry::stages::{self, Stage, Timeline};
use telemetry::{GaugeValue, Label};

use super::RequestSummary;
use crate::metrics::SLOW_REQUESTS;

const BURST_LINES: u64 = 20;
const LINE_INTERVAL_NS: u64 = 1_000_000_000;

#[derive(Debug)]
pub(super) struct SlowLog {
    threshold_ns: u128,
    /// A limit for each slowest stage, so that callers who send slowly cannot hide a slow disk.
    limits: Mutex<[LineLimit; Stage::ALL.len()]>,
}

impl SlowLog {
    pub(super) fn new(threshold: Duration) -> Self {
        Self { threshold_ns: threshold.as_nanos(), limits: Mutex::default() }
    }

    pub(super) fn is_slow(&self, total_ns: u64) -> bool {
        u128::from(total_ns) > self.threshold_ns
    }

    #[cold]
    pub(super) fn write(
        &self,
        summary: &RequestSummary<'_>,
        timeline: &Timeline,
        total_ns: u64,
        node_name: &dyn Fn(NodeId) -> Option<String>,
    ) {
        let slowest = timeline.times.slowest();
        SLOW_REQUESTS[slowest].inc();
        let mut limits = self.limits.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(suppressed) = limits[slowest as usize].admit(stages::now_ns()) else { return };
        drop(limits);
        let stage_ms = |stage| milliseconds(timeline.times.ns(stage));
        tracing::warn!(
            request_id = summary.request_id,
            trace_id = timeline.trace_id.as_ref().map(pipeline::id_to_hex),
            protocol = summary.protocol.map(Label::word),
            action = summary.action.as_str(),
            outcome = summary.outcome,
            total_ms = milliseconds(total_ns),
            slowest_stage = slowest.word(),
            receive_ms = stage_ms(Stage::Receive),
            leader_wait_ms = stage_ms(Stage::LeaderWait),
            forward_ms = stage_ms(Stage::Forward),
            authorization_ms = stage_ms(Stage::Authorization),
            hsm_ms = stage_ms(Stage::Hsm),
            commit_ms = stage_ms(Stage::Commit),
            disk_ms = stage_ms(Stage::Disk),
            other_ms = stage_ms(Stage::Other),
            forwarded_to = timeline.forwarded_to.map(NodeId).and_then(node_name),
            source = summary.source.map(|address| address.to_string()),
            leaf = summary.leaf,
            suppressed = (suppressed > 0).then_some(suppressed),
            "slow request"
        );
    }
}

/// Keeps one decimal.
fn milliseconds(ns: u64) -> f64 {
    (ns / 100_000).into_f64() / 10.0
}

/// A token bucket for log lines.
#[derive(Debug, Default)]
struct LineLimit {
    full_at_ns: u64,
    suppressed: u64,
}

impl LineLimit {
    /// If a line may be written, returns how many were suppressed since the last one.
    fn admit(&mut self, now_ns: u64) -> Option<u64> {
        let full_at_ns = self.full_at_ns.max(now_ns) + LINE_INTERVAL_NS;
        if full_at_ns - now_ns > BURST_LINES * LINE_INTERVAL_NS {
            self.suppressed += 1;
            return None;
        }
        self.full_at_ns = full_at_ns;
        Some(std::mem::take(&mut self.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_is_followed_by_one_line_a_second_that_counts_the_rest() {
        let mut limit = LineLimit::default();
        let mut lines_at = |second: u64| -> Vec<u64> {
            (0..100).filter_map(|_| limit.admit(second * 1_000_000_000)).collect()
        };
        assert_eq!(lines_at(5), [0; 20]);
        assert_eq!(lines_at(6), [80]);
        assert_eq!(lines_at(8), [99, 0]);
        assert_eq!(lines_at(1000).len(), 20);
    }
}
