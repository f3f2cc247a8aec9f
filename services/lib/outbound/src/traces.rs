//! Sends spans to an OpenTelemetry collector. Requests only add to a bounded queue, so a collector
//! that is slow or down cannot delay them.

use std::pin::Pin;
use std::time::Duration;

use http::HeaderMap;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::error::SendError;
use crate::metrics::{SPANS_DROPPED, SPANS_EXPORTED};
use crate::otlp::spans::{self, Span};
use crate::url::{Url, success_body};

const QUEUED_SPANS_MAX: usize = 16_384;
const BATCH_SPANS_MAX: usize = 2048;
/// How long a span waits for others to share its connection.
const BATCH_DELAY: Duration = Duration::from_millis(250);
const ATTEMPTS_MAX: u32 = 3;
const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);
/// How long a stopping node waits for its last spans to be sent.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(750);

/// Where spans go.
#[derive(Debug)]
pub struct Collector {
    pub url: Url,
    pub headers: HeaderMap,
    /// The attributes that describe this node, such as `service.name`.
    pub resource: Vec<(String, String)>,
}

/// Accepts spans for export.
#[derive(Clone, Debug)]
pub struct SpanQueue(mpsc::Sender<Span>);

impl SpanQueue {
    /// Returns an empty queue and its receiving end.
    pub fn channel() -> (Self, mpsc::Receiver<Span>) {
        let (sender, receiver) = mpsc::channel(QUEUED_SPANS_MAX);
        (Self(sender), receiver)
    }

    /// Queues all spans of a request, or drops them all if they do not fit.
    pub fn push(&self, spans: Vec<Span>) {
        match self.0.try_reserve_many(spans.len()) {
            Ok(permits) => permits.zip(spans).for_each(|(permit, span)| permit.send(span)),
            Err(_) => SPANS_DROPPED.add(spans.len() as u64),
        }
    }
}

/// The task that empties a [`SpanQueue`].
#[derive(Debug)]
pub struct SpanExporter {
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl SpanExporter {
    /// Starts the task, and returns it with its queue.
    pub fn start(collector: Collector) -> (Self, SpanQueue) {
        let (queue, receiver) = SpanQueue::channel();
        let (stop, stopped) = oneshot::channel();
        // Boxed, so that the function keeps its name in the profile that the benchmark reads.
        let export: Pin<Box<dyn Future<Output = ()> + Send>> =
            Box::pin(collector.export(receiver, stopped));
        (Self { stop, task: tokio::spawn(export) }, queue)
    }

    /// Waits briefly for the queued spans to be sent, and ends the task.
    pub async fn stop(mut self) {
        drop(self.stop);
        if timeout(FLUSH_TIMEOUT, &mut self.task).await.is_err() {
            self.task.abort();
        }
    }
}

impl Collector {
    async fn export(self, mut queue: mpsc::Receiver<Span>, mut stopped: oneshot::Receiver<()>) {
        let mut was_failing = false;
        loop {
            let first = tokio::select! {
                biased;
                Some(span) = queue.recv() => span,
                _ = &mut stopped => return,
            };
            if queue.len() < BATCH_SPANS_MAX {
                sleep(BATCH_DELAY).await;
            }
            let mut batch = vec![first];
            batch.extend((1..BATCH_SPANS_MAX).map_while(|_| queue.try_recv().ok()));
            let result = self.send_with_retries(&spans::request(&self.resource, &batch)).await;
            let collector = self.url.host();
            match &result {
                Err(error) if !was_failing => warn!(
                    collector,
                    %error,
                    "spans are dropped: the trace collector must accept OTLP over HTTP, usually on port 4318"
                ),
                Ok(_) if was_failing => info!(collector, "the trace collector accepts spans again"),
                Ok(_) | Err(_) => {}
            }
            was_failing = result.is_err();
            let count = batch.len() as u64;
            let dropped = result.map_or(count, |rejected| rejected.min(count));
            SPANS_DROPPED.add(dropped);
            SPANS_EXPORTED.add(count - dropped);
        }
    }

    /// Returns the number of spans that the collector reports as rejected.
    async fn send_with_retries(&self, body: &str) -> Result<u64, SendError> {
        for _ in 1..ATTEMPTS_MAX {
            let delay = match self.send(body).await {
                // OTLP permits a retry only after these statuses.
                Err(SendError::Refused { status: 429 | 502..=504, retry_after }) => retry_after,
                Err(SendError::Io(_)) => None,
                result => return result,
            };
            sleep(delay.unwrap_or_default().clamp(RETRY_DELAY, RETRY_DELAY_MAX)).await;
        }
        self.send(body).await
    }

    async fn send(&self, body: &str) -> Result<u64, SendError> {
        let head = self.url.post_builder(&self.url.path, "application/json");
        let head = self.headers.iter().fold(head, |head, (name, value)| head.header(name, value));
        let response = success_body(self.url.post(head, body.to_owned()).await?)?;
        Ok(crate::otlp::rejected_count(&response, "rejectedSpans"))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use tokio::net::TcpListener;

    use super::*;
    use crate::tests::serve;
    use crate::{AllowedHosts, SpanKind};

    const END_OF_REQUEST: &str = "]}]}]}]}";

    fn span() -> Span {
        Span {
            trace_id: 10_u128.to_be_bytes(),
            id: 11,
            parent_id: Some(12),
            name: "encrypt",
            kind: SpanKind::Server,
            unix_ns: 5..6,
            attributes: vec![("id", r#""\"#.into())],
            has_failed: true,
        }
    }

    async fn start() -> (TcpListener, SpanExporter, SpanQueue) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/v1/traces", listener.local_addr().unwrap());
        let (exporter, queue) = SpanExporter::start(Collector {
            url: Url::parse(&url, None, &AllowedHosts(None)).unwrap(),
            headers: HeaderMap::from_iter([(http::header::AUTHORIZATION, 7.into())]),
            resource: Vec::new(),
        });
        (listener, exporter, queue)
    }

    #[tokio::test]
    async fn spans_are_sent_again_after_a_temporary_failure() {
        let (listener, _exporter, queue) = start().await;
        queue.push(vec![span(), span()]);
        let request = serve(&listener, END_OF_REQUEST, "503 Busy\r\n\r\n").await;
        assert_eq!(serve(&listener, END_OF_REQUEST, "200 OK\r\n\r\n").await, request);
        let (head, body) = request.split_once("\r\n\r\n").unwrap();
        assert!(
            head.starts_with("POST /v1/traces ") && head.contains("Authorization: 7"),
            "{head}"
        );
        let body: Value = serde_json::from_str(body).unwrap();
        let expected = json!({
            "traceId": "0000000000000000000000000000000a",
            "spanId": "000000000000000b",
            "parentSpanId": "000000000000000c",
            "name": "encrypt",
            "kind": 2,
            "startTimeUnixNano": "5",
            "endTimeUnixNano": "6",
            "attributes": [{"key": "id", "value": {"stringValue": "\"\\"}}],
            "status": {"code": 2},
        });
        assert_eq!(body["resourceSpans"][0]["scopeSpans"][0]["spans"], json!([expected, expected]));
    }

    #[tokio::test]
    async fn a_collector_that_hangs_costs_one_full_queue_and_does_not_prevent_a_stop() {
        let (listener, exporter, queue) = start().await;
        queue.push(vec![span()]);
        let _unanswered = listener.accept().await.unwrap();
        for _ in 0..QUEUED_SPANS_MAX / 2 + 5 {
            queue.push(vec![span(), span()]);
        }
        assert!(telemetry::text().contains("strongroom_trace_spans_dropped_total 10\n"));
        exporter.stop().await;
        queue.0.closed().await;
    }
}
