//! `bench`: throughput and latency as a caller sees them, failover included.
//!
//! A closed loop keeps every connection busy, so its rate falls when the server slows down. An open loop
//! (`--rate`) sends on a schedule that does not depend on the server, and measures each request from the
//! moment it was due. A stall therefore counts for every request that was due during the stall (no
//! coordinated omission).

use std::collections::BTreeMap;
use std::num::{NonZeroU64, NonZeroUsize};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clap::{Args, ValueEnum};
use client::{Client, Error, Repeat, Request, Response};
use hdrhistogram::Histogram;
use http::Method;
use serde::Serialize;
use tokio::runtime::Builder as RuntimeBuilder;
use tokio::time::{Instant, sleep_until};
use wire::{Bytes64, CreateKey, Decrypt, Encrypt, PLAINTEXT_MAX, SecretBase64};

use crate::display::output::facts;
use crate::display::page::Page;
use crate::{CliError, GlobalOptions};

#[derive(Args, Clone, Debug)]
pub struct Bench {
    /// The operation to measure
    #[arg(value_enum, default_value_t)]
    operation: Operation,
    /// Requests per second, sent on a fixed schedule; default: as fast as the connections allow
    #[arg(long)]
    rate: Option<NonZeroU64>,
    /// The number of connections, spread over the addresses
    #[arg(long, short, default_value = "64")]
    connections: NonZeroUsize,
    /// How long to measure, in seconds
    #[arg(long, short, default_value = "10")]
    seconds: NonZeroU64,
    /// How long to run before the measurement, in seconds
    #[arg(long, default_value = "1")]
    warmup: u64,
    /// The size of a plaintext, in bytes
    #[arg(long, default_value = "64")]
    size: usize,
    /// The name of an existing key; default: a new key
    #[arg(long, short)]
    key: Option<String>,
    /// The number of worker threads; default: one for each core
    #[arg(long)]
    threads: Option<NonZeroUsize>,
}

#[derive(Clone, Copy, Debug, Default, Eq, PartialEq, Serialize, ValueEnum)]
#[serde(rename_all = "snake_case")]
enum Operation {
    #[default]
    Encrypt,
    Decrypt,
    Create,
    Read,
}

#[derive(Debug, Serialize)]
struct BenchReport {
    operation: Operation,
    mode: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    rate: Option<NonZeroU64>,
    connections: usize,
    threads: usize,
    size: usize,
    seconds: f64,
    requests: u64,
    throughput: f64,
    errors: BTreeMap<String, u64>,
    latency_us: Latency,
}

#[derive(Debug, Serialize)]
struct Latency {
    min: u64,
    mean: f64,
    p50: u64,
    p90: u64,
    p99: u64,
    p999: u64,
    max: u64,
}

/// The results of one connection.
struct ConnectionStats {
    latency_us: Histogram<u64>,
    errors: BTreeMap<String, u64>,
}

pub(crate) async fn run(bench: Bench, global: &GlobalOptions) -> Result<(), CliError> {
    if bench.size > PLAINTEXT_MAX {
        return Err(CliError::local(format_args!("--size must be at most {PLAINTEXT_MAX} bytes")));
    }
    crate::warn_if_unoptimized();
    let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let threads = bench.threads.map_or(cores, NonZeroUsize::get);
    let options = bench.clone();
    let shared = global.clone();
    // Run the benchmark on its own Tokio runtime: the caller's may be single-threaded, and its
    // other work would distort the results.
    let worker = tokio::task::spawn_blocking(move || {
        let runtime = RuntimeBuilder::new_multi_thread()
            .worker_threads(threads)
            .enable_all()
            .build()
            .map_err(CliError::local)?;
        runtime.block_on(measure(options, &shared))
    });
    let (stats, elapsed) = worker.await.map_err(CliError::local)??;
    let requests = stats.latency_us.len();
    if requests == 0
        && let Some((error, _)) = stats.errors.first_key_value()
    {
        return Err(CliError::local(format_args!("no request succeeded: {error}")));
    }
    let seconds = elapsed.as_secs_f64();
    let at = |quantile| stats.latency_us.value_at_quantile(quantile);
    let report = BenchReport {
        operation: bench.operation,
        mode: if bench.rate.is_some() { "open" } else { "closed" },
        rate: bench.rate,
        connections: bench.connections.get(),
        threads,
        size: bench.size,
        seconds,
        requests,
        #[expect(clippy::cast_precision_loss, reason = "a count of requests is far below 2^52")]
        throughput: requests as f64 / seconds,
        latency_us: Latency {
            min: stats.latency_us.min(),
            mean: stats.latency_us.mean(),
            p50: at(0.5),
            p90: at(0.9),
            p99: at(0.99),
            p999: at(0.999),
            max: stats.latency_us.max(),
        },
        errors: stats.errors,
    };
    global.show(&report, BenchReport::table)
}

/// The requests to send. They are prepared in advance to keep client-side work out of the
/// measurement.
enum Workload {
    /// The same request each time.
    Same(Request),
    /// Each request creates a new key whose name has this prefix.
    Creates(String),
}

async fn measure(
    bench: Bench,
    global: &GlobalOptions,
) -> Result<(ConnectionStats, Duration), CliError> {
    let builder = global.builder()?.http1_only();
    let first = global.build(builder.clone())?;
    let load = Arc::new(prepare(&bench, &first).await?);
    let clients = (0..bench.connections.get())
        .map(|_| global.build(builder.clone()))
        .collect::<Result<Vec<_>, _>>()?;

    let start = Instant::now();
    let measured = start + Duration::from_secs(bench.warmup);
    let end = measured + Duration::from_secs(bench.seconds.get());
    let tickets = Arc::new(AtomicU64::new(0));
    let workers: Vec<_> = clients
        .into_iter()
        .enumerate()
        .map(|(index, client)| {
            // Connections start at different nodes and stay with the node that answers.
            let client = client.starting_at(index);
            let load = load.clone();
            let tickets = tickets.clone();
            let rate = bench.rate;
            tokio::spawn(async move {
                let schedule = Schedule { start, tickets, rate };
                work(&client, &load, index, &schedule, measured..end).await
            })
        })
        .collect();
    let mut all = ConnectionStats::new();
    for worker in workers {
        let stats = worker.await.map_err(CliError::local)?;
        all.latency_us.add(&stats.latency_us).map_err(CliError::local)?;
        for (error, count) in stats.errors {
            *all.errors.entry(error).or_default() += count;
        }
    }
    // Use the actual elapsed time if it exceeds the planned duration, because the last requests may
    // finish after the benchmark's scheduled end.
    let elapsed = measured.elapsed().max(end - measured);
    Ok((all, elapsed))
}

async fn prepare(bench: &Bench, client: &Client) -> Result<Workload, CliError> {
    let mut random = [0; 6];
    crypto::random(&mut random).map_err(CliError::local)?;
    let name = format!("bench-{}", hex::encode(random));
    if bench.operation == Operation::Create {
        return Ok(Workload::Creates(name));
    }
    let key = if let Some(key) = &bench.key {
        key.clone()
    } else {
        client.create_key(&CreateKey { name, ..CreateKey::default() }).await?.name
    };
    let item = || Encrypt {
        plaintext: SecretBase64::from(vec![7; bench.size]),
        aad: Bytes64::default(),
        ..Encrypt::default()
    };
    Ok(Workload::Same(match bench.operation {
        Operation::Encrypt => Request::usage(format!("/v1/keys/{key}/encrypt")).json(&item())?,
        Operation::Decrypt => {
            let ciphertext = client.encrypt(&key, &item()).await?.ciphertext;
            let body = Decrypt { ciphertext, ..Decrypt::default() };
            Request::usage(format!("/v1/keys/{key}/decrypt")).json(&body)?
        }
        Operation::Read | Operation::Create => Request::get(format!("/v1/keys/{key}")),
    }))
}

/// The times at which requests are due.
struct Schedule {
    start: Instant,
    tickets: Arc<AtomicU64>,
    rate: Option<NonZeroU64>,
}

impl Schedule {
    /// Waits until the next request is due, and returns the time from which to measure it. Returns
    /// `None`, without waiting, when no request is due before `end`.
    async fn next(&self, end: Instant) -> Option<Instant> {
        let now = Instant::now();
        let Some(rate) = self.rate else { return (now < end).then_some(now) };
        let ticket = self.tickets.fetch_add(1, Ordering::Relaxed);
        let due = self.start + due_after(ticket, rate);
        if due >= end || due <= now {
            return (due < end).then_some(due);
        }
        // Measure latency from the actual wake-up time, so that a late client timer does not count
        // against the server.
        sleep_until(due).await;
        Some(Instant::now())
    }
}

fn due_after(ticket: u64, rate: NonZeroU64) -> Duration {
    let whole = Duration::from_secs(ticket / rate);
    whole + Duration::from_nanos((ticket % rate) * 1_000_000_000 / rate)
}

async fn work(
    client: &Client,
    load: &Workload,
    index: usize,
    schedule: &Schedule,
    measured: std::ops::Range<Instant>,
) -> ConnectionStats {
    let mut stats = ConnectionStats::new();
    for nth in 0_u64.. {
        let Some(since) = schedule.next(measured.end).await else { break };
        let answer = match load {
            Workload::Same(request) => client.send(request.clone()).await,
            Workload::Creates(prefix) => create(client, format!("{prefix}-{index}-{nth}")).await,
        };
        if since < measured.start {
            continue;
        }
        match answer {
            Ok(response) if response.status.is_success() => {
                let waited = u64::try_from(since.elapsed().as_micros()).unwrap_or(u64::MAX);
                stats.latency_us.saturating_record(waited.max(1));
            }
            Ok(response) => stats.error(&match response.problem() {
                Some(problem) => problem.code.to_string(),
                None => response.status.to_string(),
            }),
            Err(Error::Unreachable { .. }) => stats.error("unreachable"),
            Err(error) => stats.error(&error.to_string()),
        }
    }
    stats
}

async fn create(client: &Client, name: String) -> Result<Response, Error> {
    let body = CreateKey { name, ..CreateKey::default() };
    client.send(Request::new(Method::POST, "/v1/keys", Repeat::Never).json(&body)?).await
}

impl ConnectionStats {
    fn new() -> Self {
        let latency_us = Histogram::new_with_bounds(1, 120_000_000, 3)
            .expect("three digits over two minutes fit a histogram");
        Self { latency_us, errors: BTreeMap::new() }
    }

    fn error(&mut self, description: &str) {
        *self.errors.entry(description.to_owned()).or_default() += 1;
    }
}

impl BenchReport {
    fn table(&self) -> Page {
        let ms = |us: u64| format!("{}.{:03} ms", us / 1_000, us % 1_000);
        let errors: Vec<_> = self
            .errors
            .iter()
            .map(|(description, count)| format!("{description}: {count}"))
            .collect();
        let mode = match self.rate {
            Some(rate) => format!("open loop, {rate} a second"),
            None => "closed loop".to_owned(),
        };
        let operation = format!("{:?}", self.operation).to_lowercase();
        facts([
            ("operation", format!("{operation}, {} bytes, {mode}", self.size)),
            ("connections", format!("{} on {} threads", self.connections, self.threads)),
            ("requests", format!("{} in {:.1} s", self.requests, self.seconds)),
            ("throughput", format!("{:.0} a second", self.throughput)),
            ("errors", if errors.is_empty() { "none".to_owned() } else { errors.join(", ") }),
            ("min", ms(self.latency_us.min)),
            ("mean", format!("{:.3} ms", self.latency_us.mean / 1_000.0)),
            ("p50", ms(self.latency_us.p50)),
            ("p90", ms(self.latency_us.p90)),
            ("p99", ms(self.latency_us.p99)),
            ("p99.9", ms(self.latency_us.p999)),
            ("max", ms(self.latency_us.max)),
        ])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_schedule_keeps_its_rate() {
        let rate = NonZeroU64::new(3_000).unwrap();
        assert_eq!(due_after(0, rate), Duration::ZERO);
        assert_eq!(due_after(1_500, rate), Duration::from_millis(500));
        assert_eq!(due_after(3_000 * 3_601, rate), Duration::from_secs(3_601));
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_request_is_measured_from_when_it_was_due() {
        let schedule = Schedule {
            start: Instant::now(),
            tickets: Arc::new(AtomicU64::new(0)),
            rate: NonZeroU64::new(10),
        };
        let start = schedule.start;
        let second = Duration::from_secs(1);
        let end = start + 2 * second;
        schedule.next(end).await;
        assert!(schedule.next(end).await >= Some(start + second / 10));
        tokio::time::advance(second).await;
        assert_eq!(schedule.next(end).await, Some(start + second / 5));
        assert_eq!(schedule.next(end).await, Some(start + second / 10 * 3));

        let before = Instant::now();
        assert_eq!(schedule.next(start + second / 5).await, None);
        assert_eq!(Instant::now(), before, "it does not wait for a request that is not sent");
    }
}
