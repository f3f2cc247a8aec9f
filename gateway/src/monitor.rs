//! Times each request, and reports it to the histograms, the slow log and the trace collector.
//!
//! The node that received a request reports it once, including the stages that the leader sent back.
//! The leader adds only its own spans. No timing reaches the caller.

mod slow_log;
mod trace_parent;
mod tracer;

use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::Pin;
use std::time::Duration;

use model_types::{Action, NodeId};
use pipeline::{Error, RequestContext};
use telemetry::stages::{self, Timeline};

use self::slow_log::SlowLog;
pub use self::trace_parent::TraceParent;
pub use self::tracer::Tracer;
use crate::admission::RequestIds;
use crate::error::service_error_code;
use crate::listener::ClientInfo;
use crate::metrics::{Protocol, STAGE_SECONDS};
use crate::node::Node;

/// A node's slow log and tracer. By default it has neither.
#[derive(Debug, Default)]
pub struct RequestMonitor {
    slow_log: Option<SlowLog>,
    tracer: Option<Tracer>,
}

/// All that a log line or span says about a request besides its timeline. Nothing here comes from
/// the request's body or credential.
struct RequestSummary<'a> {
    /// `None` on the leader, for a forwarded request.
    protocol: Option<Protocol>,
    action: Action,
    request_id: &'a str,
    source: Option<IpAddr>,
    parent_span_id: Option<u64>,
    outcome: &'static str,
    leaf: Option<u64>,
}

impl RequestMonitor {
    /// Logs the requests that take longer than `slow_request`, and exports those that `tracer` samples.
    pub fn new(slow_request: Option<Duration>, tracer: Option<Tracer>) -> Self {
        Self { slow_log: slow_request.map(SlowLog::new), tracer }
    }

    /// Ends a timeline from [`begin_forwarded`].
    pub(crate) fn finish_forwarded(
        &self,
        timeline: &mut Timeline,
        context: &RequestContext,
        error: Option<&Error>,
    ) {
        let total_ns = stages::finish_ns(timeline);
        if let Some(tracer) = &self.tracer {
            let summary = RequestSummary {
                protocol: None,
                action: context.action,
                request_id: &context.request_id,
                source: context.origin.source,
                parent_span_id: context.origin.hints.parent_span_id,
                outcome: error.map_or("ok", service_error_code),
                leaf: context.progress.leaf,
            };
            tracer.export_if_sampled(&summary, timeline, total_ns);
        }
    }
}

/// Begins the leader's timeline of a forwarded request, which is sampled if its sender's is.
pub(crate) fn begin_forwarded(node: &impl Node, context: &RequestContext) -> Box<Timeline> {
    let mut timeline = Box::new(Timeline::new(stages::now_ns()));
    if context.origin.hints.parent_span_id.is_some() {
        timeline.trace_id = context.origin.hints.trace_id;
        tracer::assign_ids(&mut timeline, node.environment());
    }
    timeline
}

/// Awaits `future`, and records its stages in `timeline`, or else in the enclosing request's.
pub(crate) fn timed<F: Future>(
    timeline: &mut Option<Box<Timeline>>,
    mut future: Pin<&mut F>,
) -> impl Future<Output = F::Output> {
    poll_fn(move |context| {
        let _installed = if timeline.is_some() { Some(stages::install(timeline)) } else { None };
        future.as_mut().poll(context)
    })
}

/// A caller's request. It is reported when dropped, because the slowest requests are those whose
/// callers give up.
pub(crate) struct MonitoredRequest<'a, N: Node> {
    node: &'a N,
    summary: RequestSummary<'a>,
    /// `None` for a health check, and for a request that a protocol makes as a part of another.
    pub(crate) timeline: Option<Box<Timeline>>,
}

impl<'a, N: Node> MonitoredRequest<'a, N> {
    pub(crate) fn begin(
        node: &'a N,
        protocol: Protocol,
        action: Action,
        ids: &'a RequestIds,
        client: &ClientInfo,
    ) -> Self {
        let is_outermost = stages::with_current(|_| ()).is_none();
        let is_probe =
            matches!(action, Action::Live | Action::Ready | Action::Settled | Action::Health);
        let timeline = (is_outermost && !is_probe).then(|| {
            let mut timeline = Box::new(Timeline::new(stages::now_ns()));
            timeline.trace_id = client.trace_parent.map(|parent| parent.trace_id);
            if node.monitor().tracer.as_ref().is_some_and(|tracer| tracer.samples(ids.operation)) {
                tracer::assign_ids(&mut timeline, node.environment());
            }
            timeline
        });
        let summary = RequestSummary {
            protocol: Some(protocol),
            action,
            request_id: ids.request_id(),
            source: client.source,
            parent_span_id: client.trace_parent.map(|parent| parent.span_id.get()),
            outcome: "cancelled",
            leaf: None,
        };
        Self { node, summary, timeline }
    }

    /// Sets the result. Without an `outcome`, the request failed with the latest error of a service.
    pub(crate) fn complete(&mut self, outcome: Option<&'static str>, leaf: Option<u64>) {
        self.summary.outcome =
            outcome.or_else(|| self.timeline.as_ref()?.error).unwrap_or("failed");
        self.summary.leaf = leaf;
    }
}

impl<N: Node> Drop for MonitoredRequest<'_, N> {
    fn drop(&mut self) {
        if let Some(timeline) = &mut self.timeline {
            report(self.node.monitor(), &self.summary, timeline, &|id| self.node.node_name(id));
        }
    }
}

fn report(
    monitor: &RequestMonitor,
    summary: &RequestSummary<'_>,
    timeline: &mut Timeline,
    node_name: &dyn Fn(NodeId) -> Option<String>,
) {
    let total_ns = stages::finish_ns(timeline);
    for (histogram, ns) in STAGE_SECONDS.all_series().iter().zip(timeline.times.0) {
        if ns > 0 {
            histogram.record_ns(ns);
        }
    }
    if let Some(tracer) = &monitor.tracer {
        tracer.export_if_sampled(summary, timeline, total_ns);
    }
    if let Some(slow_log) = monitor.slow_log.as_ref().filter(|log| log.is_slow(total_ns)) {
        slow_log.write(summary, timeline, total_ns, node_name);
    }
}
