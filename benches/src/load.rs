//! A minimal load generator, kept cheap so that the results reflect the server.
//!
//! Each client has one persistent TLS 1.3 connection with one request in flight, and parses a
//! response only enough to detect failure. Anything that would invalidate a measurement causes a
//! panic, which shows the failed response.

mod http1;
mod http2;
mod request;

use std::fmt;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hdrhistogram::Histogram;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, ServerName};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep_until};
use tokio_rustls::TlsConnector;

pub use self::request::Request;
use crate::cpu;

/// The server under load: its processes, addresses and credentials.
#[derive(Clone)]
pub struct LoadTarget {
    /// The server addresses. Connections are assigned to them round-robin.
    pub addresses: Vec<SocketAddr>,
    /// The IDs of all server processes whose CPU time is measured, including nodes that get no
    /// client connections.
    pub processes: Vec<u32>,
    pub token: String,
    protocol: Protocol,
    expects_401: bool,
    tls: Arc<ClientConfig>,
}

/// The HTTP version that the load generator uses.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Protocol {
    Http1,
    Http2,
}

/// The requests that the load generator sends.
#[derive(Clone)]
pub enum Workload {
    /// The same request each time.
    Same(Request),
    /// Each connection is assigned one of these requests and repeats it.
    Each(Arc<[Request]>),
    /// Builds a different request each time, by calling this function with a unique string to use
    /// as a key name.
    New(Arc<dyn Fn(String) -> Request + Send + Sync>),
}

/// How the load generator schedules requests.
#[derive(Clone, Copy, Debug)]
pub enum Pacing {
    /// Closed loop: each connection sends its next request when the previous response arrives.
    Closed,
    /// Open loop with this many requests per second in total. Latency is measured from each
    /// request's scheduled time, to avoid coordinated omission.
    Open(u32),
}

/// The result of one measurement.
#[derive(Clone, Debug)]
pub struct RoundResult {
    pub requests: u64,
    /// The number of completed requests, including those of the warm-up.
    pub completed: u64,
    pub seconds: f64,
    pub latency_us: Histogram<u64>,
    /// The CPU seconds used by each of the target's processes.
    pub server_cpu: Vec<f64>,
    /// The CPU seconds used by the load generator.
    pub load_cpu: f64,
}

impl LoadTarget {
    /// Creates an HTTP/1.1 target that sends the bearer `token` and trusts the PEM certificate
    /// `ca`.
    pub fn new(addresses: Vec<SocketAddr>, processes: Vec<u32>, token: &str, ca: &str) -> Self {
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(ca.as_bytes()) {
            roots.add(certificate.expect("the CA is PEM")).expect("the CA is a certificate");
        }
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .expect("the provider supports TLS 1.3")
            .with_root_certificates(roots)
            .with_no_client_auth();
        let protocol = Protocol::Http1;
        let tls = Arc::new(config);
        Self { addresses, processes, token: token.to_owned(), protocol, expects_401: false, tls }
    }

    /// Returns a copy of this target that uses HTTP/2.
    #[must_use]
    pub fn http2(&self) -> Self {
        let mut tls = ClientConfig::clone(&self.tls);
        tls.alpn_protocols = vec![b"h2".to_vec()];
        Self { protocol: Protocol::Http2, tls: Arc::new(tls), ..self.clone() }
    }

    /// Returns a copy of this target that sends no token and expects every response to be 401.
    /// Works only over HTTP/1.1.
    #[must_use]
    pub fn unauthenticated(&self) -> Self {
        Self { token: String::new(), expects_401: true, ..self.clone() }
    }

    /// Returns a copy of this target that connects only to the address at `index`.
    #[must_use]
    pub fn only(&self, index: usize) -> Self {
        Self { addresses: vec![self.addresses[index]], ..self.clone() }
    }

    /// Sends one unmeasured JSON request and parses the response.
    pub async fn post_json<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> T {
        let response = self.send(&Request::json(&self.token, path, body)).await;
        serde_json::from_slice(&response).expect("the response has the expected type")
    }

    /// Sends one unmeasured request and returns the response body.
    pub async fn send(&self, request: &Request) -> Vec<u8> {
        let mut connection = Connection::open(self, self.addresses[0]).await;
        connection.exchange(request).await
    }

    /// Opens a connection to the first address, for a benchmark that must leave out the handshake.
    pub async fn connect(&self) -> OpenConnection {
        OpenConnection(Connection::open(self, self.addresses[0]).await)
    }

    /// Sends `count` unmeasured requests on 64 connections, for example to create keys.
    pub async fn send_all(&self, count: usize, request: impl Fn(usize) -> Request) {
        const CONNECTIONS: usize = 64;
        let send_share = async |first: usize| {
            let mut connection = Connection::open(self, self.addresses[0]).await;
            for number in (first..count).step_by(CONNECTIONS) {
                connection.exchange(&request(number)).await;
                if number > 0 && number.is_multiple_of(100_000) {
                    eprintln!("{number} of {count} requests");
                }
            }
        };
        futures_util::future::join_all((0..CONNECTIONS.min(count)).map(send_share)).await;
    }

    /// Sends the requests sequentially on one connection, and returns the latency of each.
    pub async fn time_each(&self, requests: impl IntoIterator<Item = &Request>) -> Vec<Duration> {
        let mut connection = Connection::open(self, self.addresses[0]).await;
        let mut times = Vec::new();
        for request in requests {
            let started_at = Instant::now();
            connection.exchange(request).await;
            times.push(started_at.elapsed());
        }
        times
    }

    /// Runs the workload on `connections` connections and measures it for `duration`, excluding
    /// handshakes and a warm-up.
    pub async fn drive(
        &self,
        load: &Workload,
        pacing: Pacing,
        connections: usize,
        duration: Duration,
    ) -> RoundResult {
        let mut open = Vec::new();
        for index in 0..connections {
            let address = self.addresses[index % self.addresses.len()];
            open.push(Connection::open(self, address).await);
        }
        let start = Instant::now();
        let measured = start + duration / 10..start + duration / 10 + duration;
        let tickets = Arc::new(AtomicU64::new(0));
        let callers: Vec<_> = open
            .into_iter()
            .enumerate()
            .map(|(index, connection)| {
                let schedule = Schedule { start, tickets: Arc::clone(&tickets), pace: pacing };
                tokio::spawn(run_client(
                    connection,
                    index,
                    load.clone(),
                    schedule,
                    measured.clone(),
                ))
            })
            .collect();

        sleep_until(measured.start).await;
        let own = [std::process::id()];
        let server_cpu = cpu::seconds_of_each(&self.processes);
        let load_cpu = cpu::seconds(&own);
        sleep_until(measured.end).await;
        let server_cpu = cpu::seconds_of_each(&self.processes).into_iter().zip(server_cpu);
        let server_cpu = server_cpu.map(|(now, before)| now - before).collect();
        let load_cpu = cpu::seconds(&own) - load_cpu;

        let mut latency_us = histogram();
        let mut completed = 0;
        for caller in callers {
            let (latencies, sent) = caller.await.expect("a client task failed");
            latency_us.add(&latencies).expect("the histograms have the same bounds");
            completed += sent;
        }
        let requests = latency_us.len();
        let seconds = duration.as_secs_f64();
        RoundResult { requests, completed, seconds, latency_us, server_cpu, load_cpu }
    }
}

impl fmt::Debug for LoadTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LoadTarget").field("addresses", &self.addresses).finish_non_exhaustive()
    }
}

impl Workload {
    /// Returns a workload that repeats one JSON request.
    pub fn same(target: &LoadTarget, path: &str, body: &impl Serialize) -> Self {
        Self::Same(Request::json(&target.token, path, body))
    }

    /// Returns a workload that builds each request by calling `make` with a unique string to use as
    /// a key name.
    pub fn new(make: impl Fn(String) -> Request + Send + Sync + 'static) -> Self {
        Self::New(Arc::new(make))
    }
}

impl fmt::Debug for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Same(request) => f.debug_tuple("Same").field(&request.path).finish(),
            Self::Each(requests) => f.debug_tuple("Each").field(&requests.len()).finish(),
            Self::New(_) => f.write_str("New"),
        }
    }
}

struct Schedule {
    start: Instant,
    tickets: Arc<AtomicU64>,
    pace: Pacing,
}

impl Schedule {
    /// Waits until the next request is due, and returns the instant from which to measure its
    /// latency. Returns `None` from `end` on.
    async fn next(&self, end: Instant) -> Option<Instant> {
        let now = Instant::now();
        let Pacing::Open(rate) = self.pace else { return (now < end).then_some(now) };
        let ticket = self.tickets.fetch_add(1, Ordering::Relaxed);
        let due = self.start + Duration::from_nanos(ticket * 1_000_000_000 / u64::from(rate));
        if due >= end || due <= now {
            return (due < end).then_some(due);
        }
        // Measure from the actual wake-up, so that timer inaccuracy is not counted as latency.
        sleep_until(due).await;
        Some(Instant::now())
    }
}

/// Runs one client. Returns the latencies within the measurement window and the total number of
/// requests.
async fn run_client(
    mut connection: Connection,
    index: usize,
    load: Workload,
    schedule: Schedule,
    measured: Range<Instant>,
) -> (Histogram<u64>, u64) {
    let mut latency_us = histogram();
    let mut completed = 0;
    loop {
        let Some(since) = schedule.next(measured.end).await else { break };
        match &load {
            Workload::Same(request) => connection.exchange(request).await,
            Workload::Each(requests) => {
                connection.exchange(&requests[index % requests.len()]).await
            }
            Workload::New(make) => connection.exchange(&make(format!("{index}-{completed}"))).await,
        };
        completed += 1;
        let done = Instant::now();
        // Count requests by completion time, so that the rate is the true throughput during the
        // window.
        if measured.contains(&done) {
            let waited = u64::try_from((done - since).as_micros()).unwrap_or(u64::MAX);
            latency_us.saturating_record(waited.max(1));
        }
    }
    (latency_us, completed)
}

fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, 60_000_000, 3).expect("three digits over a minute fit")
}

/// A connection that outlives a measurement.
#[expect(missing_debug_implementations, reason = "its buffers contain the bearer token")]
pub struct OpenConnection(Connection);

impl OpenConnection {
    /// Sends a request, which must succeed.
    pub async fn send(&mut self, request: &Request) {
        self.0.exchange(request).await;
    }
}

enum Connection {
    Http1(Box<http1::Connection>),
    Http2(http2::Connection),
}

impl Connection {
    async fn open(target: &LoadTarget, address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).await.expect("the server accepts connections");
        stream.set_nodelay(true).expect("TCP_NODELAY can be set");
        let name = ServerName::try_from("127.0.0.1").expect("an IP address is a valid server name");
        let tls = TlsConnector::from(Arc::clone(&target.tls));
        let stream = tls.connect(name, stream).await.expect("the TLS handshake succeeds");
        match target.protocol {
            Protocol::Http1 => {
                Self::Http1(Box::new(http1::Connection::new(stream, target.expects_401)))
            }
            Protocol::Http2 => Self::Http2(http2::Connection::new(stream).await),
        }
    }

    /// Sends a request and returns the response body.
    async fn exchange(&mut self, request: &Request) -> Vec<u8> {
        match self {
            Self::Http1(connection) => connection.exchange(request).await,
            Self::Http2(connection) => connection.exchange(request).await,
        }
    }
}
