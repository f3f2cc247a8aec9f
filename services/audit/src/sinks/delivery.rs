//! Delivers audit records to one sink in batches. The sink's position advances only after a batch
//! has been received.

use std::collections::VecDeque;

use merkle_log::Leaf;
use model::Sink;
use outbound::{SendError, SinkBatch, SinkClient, SinkRecord, SinkSecrets};
use pipeline::Error;
use raft_store::{LeafBatch, LeafError};

use super::filter::{self, RecordSelector};
use super::options;
use crate::metrics::SINK_MISSED;
use crate::peer_protocol::DeliveryTarget;
use crate::service::AuditService;
use crate::workers::{DeliveryError, POLL_INTERVAL, RetryTracker};

/// A batch ends once it exceeds this size. Even encoded as OTLP, it stays below nginx's default
/// limit of 1 MiB.
const BYTES_MAX: usize = 512 << 10;
/// The maximum size of a batch of audit records for a syslog sink. It is larger than for other
/// sinks to keep throughput up, because every syslog batch ends with a pause before its connection
/// closes.
const SYSLOG_BYTES_MAX: usize = 4 << 20;
/// The batch size is reduced after a delivery times out, but not below this many bytes. Most
/// timeouts are caused by outages, and tiny batches would slow catching up afterwards.
const BYTES_MIN_AFTER_TIMEOUT: usize = 16 << 10;
const SCAN_MAX: u64 = 1 << 16;

struct SinkDelivery {
    service: AuditService,
    sink: Sink,
    position: u64,
    bytes_max: usize,
    fetched: VecDeque<LeafBatch>,
    client: Option<(SinkClient, SinkSecrets)>,
}

/// Delivers audit records to the sink until the future is dropped. Calls `on_progress` with each new
/// position.
pub(super) async fn deliver(
    service: AuditService,
    mut sink: Sink,
    position: u64,
    on_progress: impl Fn(u64),
) {
    // Repair filters stored by release 0.2, which split a principal name that contains commas, such
    // as `CN=app,O=Acme`, into several list items.
    sink.filter.principals =
        filter::join_principals(sink.filter.principals.iter().map(String::as_str));
    let mut attempts = RetryTracker::new(&service, DeliveryTarget::Sink(sink.id.clone()));
    let mut delivery = SinkDelivery {
        service,
        sink,
        position,
        bytes_max: BYTES_MAX,
        fetched: VecDeque::new(),
        client: None,
    };
    loop {
        match delivery.deliver_batch().await {
            Ok(is_behind) => {
                attempts.succeeded();
                on_progress(delivery.position);
                if !is_behind {
                    pipeline::next_poll(POLL_INTERVAL).await;
                }
            }
            Err(error) => {
                delivery.bytes_max = batch_size_after(&error, delivery.bytes_max);
                attempts.failed(error).await;
            }
        }
    }
}

/// Returns the batch size to use after a failure. A receiver that limits the request size, or is
/// too slow for a full batch, may still accept a smaller one.
fn batch_size_after(failure: &DeliveryError, bytes: usize) -> usize {
    match failure {
        DeliveryError::Remote(SendError::Refused { status: 413, .. }) => bytes / 2,
        DeliveryError::Remote(
            SendError::Timeout(_) | SendError::Refused { status: 408 | 504, .. },
        ) => (bytes / 2).max(bytes.min(BYTES_MIN_AFTER_TIMEOUT)),
        DeliveryError::Remote(_) | DeliveryError::Local(_) | DeliveryError::Unsigned => bytes,
    }
}

impl SinkDelivery {
    /// Delivers one batch, and returns whether more records are waiting.
    async fn deliver_batch(&mut self) -> Result<bool, DeliveryError> {
        let (log, head) = self.service.log()?;
        let first = self.position;
        let size = head.tree.size();
        if first >= size {
            return Ok(false);
        }
        let gap = first..if first < log.minimum {
            log.minimum
        } else {
            self.service.first_available_leaf(first).await?
        };
        let (records, end) = if gap.is_empty() {
            self.read(size).await?
        } else {
            (vec![SinkRecord::gap(gap.clone(), values::Time(head.end.at.0))], gap.end)
        };
        if !records.is_empty() {
            let batch = SinkBatch {
                origin: log.origin(),
                node: self.service.local.node().name.clone(),
                records,
            };
            let missed = self.send(batch).await?.min(end - first).max(gap.end - first);
            if missed > 0 {
                SINK_MISSED.add(missed);
                tracing::error!(
                    sink = self.sink.id,
                    missed,
                    first,
                    end,
                    "some audit records will never be delivered to a sink"
                );
            }
        }
        self.position = end;
        Ok(end < size)
    }

    async fn read(&mut self, size: u64) -> Result<(Vec<SinkRecord>, u64), Error> {
        let first = self.position;
        let filter = self.sink.filter.clone();
        let bytes_max = self.bytes_max;
        self.fetched.retain(|batch| batch.end() > first);
        if self.fetched.is_empty()
            && first < self.service.floor()
            && !self.service.has_leaf(first).await?
        {
            self.fetched = self.service.fetch_without_storing(first).await?;
        }
        let peer_batch = self.fetched.front().cloned();
        let service = self.service.clone();
        let find_key =
            move |id| service.read(|state| model::view::key_by_id(state, id)).ok().flatten();
        let selector =
            self.service.read(|state| RecordSelector::new(state, filter, Box::new(find_key)))?;
        self.service
            .with_files(move |files| match peer_batch {
                Some(batch) => build_batch([Ok(batch)], first, &selector, bytes_max),
                None => build_batch(
                    files.batches(first..size.min(first + SCAN_MAX)),
                    first,
                    &selector,
                    bytes_max,
                ),
            })
            .await
    }

    async fn send(&mut self, batch: SinkBatch) -> Result<u64, DeliveryError> {
        let (client, secrets) = match self.client.take() {
            Some(open) => open,
            None => {
                let Sink { mut destination, secret, positioned, .. } = self.sink.clone();
                if let Some(url) = destination.url_mut() {
                    *url = self.service.decrypt_url(url).await?;
                }
                let client = options::build_client(
                    &self.service.options,
                    &destination,
                    secret.is_some(),
                    positioned,
                );
                (client.map_err(SendError::from)?, self.service.sink_secrets(&self.sink).await?)
            }
        };
        // If sending fails, `client` is not kept for reuse. The next attempt builds a new one,
        // which picks up any change to the system's CA certificates.
        let dropped = client.send(batch, &secrets).await?;
        // Increase the batch size only gradually, because each failure causes a retry delay.
        let limit = if let SinkClient::Syslog(..) = client { SYSLOG_BYTES_MAX } else { BYTES_MAX };
        self.bytes_max = limit.min(self.bytes_max + self.bytes_max / 32 + 1);
        self.client = Some((client, secrets));
        Ok(dropped)
    }
}

/// Builds one batch of records starting at index `first`, and returns it with the next position.
fn build_batch(
    batches: impl IntoIterator<Item = Result<LeafBatch, LeafError>>,
    first: u64,
    selector: &RecordSelector,
    bytes_max: usize,
) -> Result<(Vec<SinkRecord>, u64), LeafError> {
    let mut records = Vec::new();
    let mut bytes = 0;
    let mut end = first;
    for batch in batches {
        if batch.is_err() && end > first {
            break;
        }
        for (index, encoded) in batch?.leaves().filter(|(index, _)| *index >= first) {
            let leaf = Leaf::parse(encoded).map_err(|_| LeafError::HashMismatch(index))?;
            if let Some(entry) = selector.select(index, encoded, leaf) {
                bytes += records.push_mut(SinkRecord::entry(entry)).bytes();
            }
            end = index + 1;
            if bytes > bytes_max {
                return Ok((records, end));
            }
        }
    }
    Ok((records, end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_shrink_for_a_size_limit_or_a_slow_receiver_only() {
        let status = |status| SendError::Refused { status, retry_after: None };
        for (error, expected) in [
            (status(413), 0),
            (status(504), BYTES_MIN_AFTER_TIMEOUT),
            (SendError::Timeout(POLL_INTERVAL), BYTES_MIN_AFTER_TIMEOUT),
            (status(503), BYTES_MAX),
        ] {
            let failure = error.into();
            assert_eq!(
                (0..30).fold(BYTES_MAX, |bytes, _| batch_size_after(&failure, bytes)),
                expected
            );
        }
    }
}
