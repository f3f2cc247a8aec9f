//! Chooses the requests to trace, and turns their timelines into spans.

use std::time::{SystemTime, UNIX_EPOCH};

use model_types::OperationId;
use outbound::{Span, SpanKind, SpanQueue};
use pipeline::Environment;
use telemetry::Label;
use telemetry::stages::{Interval, Stage, Timeline};

use super::RequestSummary;

/// Exports a random share of a node's requests.
#[derive(Debug)]
pub struct Tracer {
    /// The share, from 0 to 1.
    pub sample: f64,
    pub queue: SpanQueue,
}

impl Tracer {
    /// Decides by the operation id, which this node drew at random. A caller could choose a trace id
    /// that is always sampled, or never.
    pub(super) fn samples(
        &self,
        OperationId([first, second, third, fourth, ..]): OperationId,
    ) -> bool {
        let random = u32::from_be_bytes([first, second, third, fourth]);
        f64::from(random) < self.sample * (f64::from(u32::MAX) + 1.0)
    }

    pub(super) fn export_if_sampled(
        &self,
        summary: &RequestSummary<'_>,
        timeline: &Timeline,
        total_ns: u64,
    ) {
        let Some((trace_id, id)) = timeline.trace_id.zip(timeline.span_id) else { return };
        let start_ns = unix_ns().saturating_sub(total_ns);
        let mut spans = vec![Span {
            trace_id,
            id,
            parent_id: summary.parent_span_id,
            name: summary.action.as_str(),
            kind: SpanKind::Server,
            unix_ns: start_ns..start_ns + total_ns,
            attributes: attributes(summary, timeline),
            has_failed: !matches!(summary.outcome, "ok" | "dry_run" | "redirect"),
        }];
        for (position, Interval { stage, range_ns }) in timeline.intervals.iter().enumerate() {
            spans.push(Span {
                trace_id,
                id: timeline.interval_span_id(position).unwrap_or(id),
                parent_id: Some(id),
                name: stage.word(),
                kind: if *stage == Stage::Forward { SpanKind::Client } else { SpanKind::Internal },
                unix_ns: start_ns + range_ns.start..start_ns + range_ns.end,
                attributes: Vec::new(),
                has_failed: false,
            });
        }
        self.queue.push(spans);
    }
}

/// Marks a request as sampled, and starts a trace unless the request belongs to one.
pub(super) fn assign_ids(timeline: &mut Timeline, environment: &Environment) {
    if let Ok(random) = environment.random_secret() {
        timeline.trace_id = timeline.trace_id.or(random.first_chunk().copied());
        timeline.span_id = random.last_chunk().copied().map(u64::from_be_bytes);
    }
}

fn attributes(summary: &RequestSummary<'_>, timeline: &Timeline) -> Vec<(&'static str, String)> {
    let mut attributes = vec![
        ("strongroom.request_id", summary.request_id.to_owned()),
        ("strongroom.outcome", summary.outcome.to_owned()),
        ("strongroom.slowest_stage", timeline.times.slowest().word().to_owned()),
    ];
    attributes.extend(
        summary.protocol.map(|protocol| ("strongroom.protocol", protocol.word().to_owned())),
    );
    attributes.extend(summary.leaf.map(|leaf| ("strongroom.leaf", leaf.to_string())));
    attributes
}

#[expect(clippy::disallowed_methods, reason = "the injected clock has only milliseconds")]
fn unix_ns() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_nanos()).unwrap_or(u64::MAX)
}
