//! Delivers audit records to one sink in batches. The sink's position advances only after a batch
//! has been received.

use std::collections::VecDeque;

use merkle_log::Leaf;
use model::{Sink, SinkFilter};
use outbound::{Batch, Outlet, Record, SinkSecrets, Undelivered};
use pipeline::Error;
use raft_store::{Stretch, Unheld};
use tokio::time::sleep;
use values::AuditEntry;

use super::{filter, options};
use crate::metrics::SINK_MISSED;
use crate::peer_protocol::Outside;
use crate::service::Ledger;
use crate::workers::{Attempts, Failure, LOOK};

/// A batch ends once it exceeds this size. Even encoded as OTLP, it stays below nginx's default
/// limit of 1 MiB.
const BYTES_MAX: usize = 512 << 10;
/// Syslog batches are larger, because each one waits before closing its connection, which limits
/// throughput.
const SYSLOG_BYTES_MAX: usize = 4 << 20;
/// Timeouts do not shrink batches below this size. Most timeouts are outages, after which the sink
/// must catch up quickly.
const BYTES_MIN_AFTER_TIMEOUT: usize = 16 << 10;
const LOOKED_AT_MAX: u64 = 1 << 16;

struct Delivery {
    ledger: Ledger,
    sink: Sink,
    position: u64,
    bytes_max: usize,
    borrowed: VecDeque<Stretch>,
    open: Option<(Outlet, SinkSecrets)>,
}

/// Delivers audit records to the sink until the future is dropped. Calls `moved` with each new
/// position.
pub(super) async fn deliver(ledger: Ledger, mut sink: Sink, position: u64, moved: impl Fn(u64)) {
    // Version 0.2 stored a principal that contains commas as several entries.
    sink.filter.principals =
        filter::join_principals(sink.filter.principals.iter().map(String::as_str));
    let mut attempts = Attempts::new(&ledger, Outside::Sink(sink.id.clone()));
    let mut delivery = Delivery {
        ledger,
        sink,
        position,
        bytes_max: BYTES_MAX,
        borrowed: VecDeque::new(),
        open: None,
    };
    loop {
        match delivery.step().await {
            Ok(is_behind) => {
                attempts.succeeded();
                moved(delivery.position);
                if !is_behind {
                    sleep(LOOK).await;
                }
            }
            Err(why) => {
                delivery.bytes_max = batch_size_after(&why, delivery.bytes_max);
                attempts.failed(why).await;
            }
        }
    }
}

/// A receiver that limits the size of a request, or is too slow for a full batch, may still take a smaller one.
fn batch_size_after(failure: &Failure, bytes: usize) -> usize {
    match failure {
        Failure::There(Undelivered::Refused { status: 413, .. }) => bytes / 2,
        Failure::There(Undelivered::Silent(_) | Undelivered::Refused { status: 408 | 504, .. }) => {
            (bytes / 2).max(bytes.min(BYTES_MIN_AFTER_TIMEOUT))
        }
        Failure::There(_) | Failure::Here(_) | Failure::Unsigned => bytes,
    }
}

impl Delivery {
    /// Delivers one batch, and returns whether more records are waiting.
    async fn step(&mut self) -> Result<bool, Failure> {
        let (log, head) = self.ledger.log()?;
        let (first, size) = (self.position, head.tree.size());
        if first >= size {
            return Ok(false);
        }
        let gone = first..if first < log.minimum {
            log.minimum
        } else {
            self.ledger.end_of_loss(first).await?
        };
        let (records, end) = if gone.is_empty() {
            self.read(size).await?
        } else {
            (vec![Record::gap(gone.clone(), values::Time(head.end.at.0))], gone.end)
        };
        if !records.is_empty() {
            let batch = Batch {
                origin: log.origin(),
                node: self.ledger.local.node().name.clone(),
                records,
            };
            let missed = self.send(batch).await?.min(end - first).max(gone.end - first);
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

    async fn read(&mut self, size: u64) -> Result<(Vec<Record>, u64), Error> {
        let (first, filter, bytes_max) = (self.position, self.sink.filter.clone(), self.bytes_max);
        self.borrowed.retain(|stretch| stretch.end() > first);
        if self.borrowed.is_empty()
            && first < self.ledger.floor()
            && !self.ledger.holds(first).await?
        {
            self.borrowed = self.ledger.borrow(first).await?;
        }
        let borrowed = self.borrowed.front().cloned();
        self.ledger
            .with_files(move |files| match borrowed {
                Some(stretch) => records([Ok(stretch)], first, &filter, bytes_max),
                None => records(
                    files.stretches(first..size.min(first + LOOKED_AT_MAX)),
                    first,
                    &filter,
                    bytes_max,
                ),
            })
            .await
    }

    async fn send(&mut self, batch: Batch) -> Result<u64, Failure> {
        let (outlet, secrets) = match self.open.take() {
            Some(open) => open,
            None => {
                let Sink { destination, secret, positioned, .. } = &self.sink;
                let outlet = options::outlet(
                    &self.ledger.options,
                    destination,
                    secret.is_some(),
                    *positioned,
                );
                (outlet.map_err(Undelivered::from)?, self.ledger.sink_secrets(&self.sink).await?)
            }
        };
        // On failure the client is dropped, so the next attempt reloads the system's CA
        // certificates.
        let dropped = outlet.send(batch, &secrets).await?;
        // Increase the batch size only gradually, because each failure causes a retry delay.
        let limit = if let Outlet::Syslog(..) = outlet { SYSLOG_BYTES_MAX } else { BYTES_MAX };
        self.bytes_max = limit.min(self.bytes_max + self.bytes_max / 32 + 1);
        self.open = Some((outlet, secrets));
        Ok(dropped)
    }
}

/// Builds one batch of records starting at index `first`, and returns it with the next position.
fn records(
    stretches: impl IntoIterator<Item = Result<Stretch, Unheld>>,
    first: u64,
    filter: &SinkFilter,
    bytes_max: usize,
) -> Result<(Vec<Record>, u64), Unheld> {
    let (mut records, mut bytes, mut end) = (Vec::new(), 0, first);
    for stretch in stretches {
        if stretch.is_err() && end > first {
            break;
        }
        for (index, encoded) in stretch?.leaves().filter(|(index, _)| *index >= first) {
            let leaf = Leaf::parse(encoded).map_err(|_| Unheld::Foreign(index))?;
            if filter::passes(filter, &leaf) {
                bytes += records
                    .push_mut(Record::entry(AuditEntry::of(index, encoded, leaf, false)))
                    .bytes();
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
        let status = |status| Undelivered::Refused { status, retry_after: None };
        for (error, expected) in [
            (status(413), 0),
            (status(504), BYTES_MIN_AFTER_TIMEOUT),
            (Undelivered::Silent(LOOK), BYTES_MIN_AFTER_TIMEOUT),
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
