//! One side of the comparison: its requests, and the rounds measured on it.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use benches::chart::{LatencyPoint, LatencySeries};
use benches::cluster::env_or;
use benches::load::{LoadTarget, Pacing, Request, RoundResult, Workload};
use benches::report::{Spread, median_ms, p99_ms, rate, server_cpu_us};
use serde_json::json;
use wire::Bytes64;

pub(crate) const CONNECTIONS: usize = 64;
pub(crate) const STEADY_RATES: [u32; 5] = [200, 1_000, 2_000, 4_000, 8_000];

#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Load {
    /// Closed loop: this many callers, each of which waits for a response before its next request.
    Callers(usize),
    /// Open loop: this many requests per second, however fast the server responds.
    Steady(u32),
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Callers(1) => f.write_str("1 caller"),
            Self::Callers(callers) => write!(f, "{callers} callers"),
            Self::Steady(rate) => write!(f, "steady {rate}/s"),
        }
    }
}

#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Operation {
    Encrypt,
    Sign,
    /// Encrypts with each of this many keys in turn.
    EncryptWithKeys(usize),
    Create,
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Encrypt => f.write_str("encrypt"),
            Self::Sign => f.write_str("sign with P-256"),
            Self::EncryptWithKeys(keys) => write!(f, "encrypt with {keys} keys"),
            Self::Create => f.write_str("create"),
        }
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Api {
    Native,
    Vault,
}

impl Api {
    /// Both APIs create an AES-256-GCM key by default, and use the name `ecdsa-p256`.
    fn create(self, token: &str, key: &str, algorithm: Option<&str>) -> Request {
        let (path, mut body, field) = match self {
            Self::Native => ("/v1/keys".to_owned(), json!({"name": key}), "algorithm"),
            Self::Vault => (format!("/v1/transit/keys/{key}"), json!({}), "type"),
        };
        if let Some(algorithm) = algorithm {
            body[field] = algorithm.into();
        }
        Request::json(token, &path, &body)
    }

    fn encrypt(self, token: &str, key: &str) -> Request {
        let path = match self {
            Self::Native => format!("/v1/keys/{key}/encrypt"),
            Self::Vault => format!("/v1/transit/encrypt/{key}"),
        };
        Request::json(token, &path, &json!({"plaintext": Bytes64(vec![7; 64])}))
    }

    fn sign(self, token: &str, key: &str) -> Request {
        let (path, field) = match self {
            Self::Native => (format!("/v1/keys/{key}/sign"), "message"),
            Self::Vault => (format!("/v1/transit/sign/{key}"), "input"),
        };
        Request::json(token, &path, &json!({field: Bytes64(vec![7; 64])}))
    }
}

/// One operation on one of the two clusters.
pub(crate) struct Subject {
    name: String,
    target: LoadTarget,
    workload: Workload,
    /// The highest steady rate to offer. Above a server's throughput its queue grows without bound,
    /// so the latency would only reflect the length of the round.
    rate_max: f64,
    pub(crate) rounds: BTreeMap<Load, Vec<RoundResult>>,
}

impl Subject {
    /// Creates the keys for the operation, warms the server up, and finds its throughput.
    pub(crate) async fn new(
        name: String,
        api: Api,
        target: LoadTarget,
        operation: Operation,
    ) -> Self {
        let token = target.token.clone();
        let counter = AtomicUsize::new(0);
        let next = move || counter.fetch_add(1, Ordering::Relaxed);
        let workload = match operation {
            Operation::Encrypt => {
                target.send(&api.create(&token, "data", None)).await;
                Workload::Same(api.encrypt(&token, "data"))
            }
            Operation::Sign => {
                target.send(&api.create(&token, "signing", Some("ecdsa-p256"))).await;
                Workload::Same(api.sign(&token, "signing"))
            }
            Operation::EncryptWithKeys(keys) => {
                target.send_all(keys, |key| api.create(&token, &format!("k{key}"), None)).await;
                let encrypt = move |key: usize| api.encrypt(&token, &format!("k{key}"));
                target.send_all(keys, &encrypt).await;
                // A prime stride keeps consecutive requests away from neighbouring records.
                Workload::new(move |_| encrypt(next() * 7_919 % keys))
            }
            Operation::Create => {
                Workload::new(move |_| api.create(&token, &format!("new{}", next()), None))
            }
        };
        let warm_up = target.drive(&workload, Pacing::Closed, CONNECTIONS, round_duration()).await;
        Self { name, target, workload, rate_max: rate(&warm_up), rounds: BTreeMap::new() }
    }

    /// Saturates the server for long enough to include its periodic work, such as flushes.
    pub(crate) async fn sustain(&self, duration: Duration) -> RoundResult {
        rustix::fs::sync();
        self.target.drive(&self.workload, Pacing::Closed, CONNECTIONS, duration).await
    }

    pub(crate) async fn measure(&mut self, load: Load) {
        let (pacing, connections) = match load {
            Load::Callers(callers) => (Pacing::Closed, callers),
            Load::Steady(rate) if f64::from(rate) > self.rate_max => return,
            Load::Steady(rate) => (Pacing::Open(rate), CONNECTIONS),
        };
        // Vault does not sync its audit file. Write it back now, so that this does not happen
        // during a measurement.
        rustix::fs::sync();
        let round = self.target.drive(&self.workload, pacing, connections, round_duration()).await;
        self.rounds.entry(load).or_default().push(round);
    }

    pub(crate) fn print_figures(&self, case: &str) {
        for (load, rounds) in &self.rounds {
            let spread = |figure: fn(&RoundResult) -> f64| Spread::of(rounds.iter().map(figure));
            let label = format!("FIGURE {case}, {load}, {}", self.name);
            println!("{label}: median ms = {}", spread(median_ms).format(2));
            println!("{label}: p99 ms = {}", spread(p99_ms).format(1));
            println!("{label}: CPU us/request = {}", spread(server_cpu_us).format(0));
            if let Load::Callers(_) = load {
                println!("{label}: requests/s = {}", spread(rate).format(0));
            }
        }
    }

    pub(crate) fn series(&self) -> LatencySeries {
        let points = STEADY_RATES.into_iter().filter_map(|requests_per_second| {
            let rounds = self.rounds.get(&Load::Steady(requests_per_second))?;
            Some(LatencyPoint {
                requests_per_second,
                median_ms: Spread::of(rounds.iter().map(median_ms)).median,
                p99_ms: Spread::of(rounds.iter().map(p99_ms)).median,
            })
        });
        LatencySeries { name: self.name.clone(), points: points.collect() }
    }
}

fn round_duration() -> Duration {
    Duration::from_secs_f64(env_or("BENCH_SECONDS", 0.5))
}
