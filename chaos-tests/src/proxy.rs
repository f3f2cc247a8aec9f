//! A fault-injecting TCP proxy between nodes. Each node advertises a proxy listener as its peer
//! address, and the proxy forwards to the real one.
//!
//! Faults are set per directed link. Nodes preload `tools/source_address.c`, which encodes their
//! process id in the source address of their connections. While any fault is active, connections
//! from unidentified sources are closed, since the fault might apply to them.
//!
//! While a node refuses connections, so does its proxy listener, as its peers must see that.
//!
//! Bytes are delayed but never dropped from a live stream: real TCP would retransmit them, and a
//! gap would break TLS.

mod decryption;

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use std::{fmt, io};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, sleep_until};

pub(crate) use self::decryption::PlaintextObserver;
use crate::program::ProgramError;
use crate::random::Random;
use crate::sync::lock;
use crate::tools;

/// `tools/source_address.c` adds the process id to this address.
const SOURCE_ADDRESS_BASE: Ipv4Addr = Ipv4Addr::new(127, 128, 0, 0);
/// Linux waits at least this long before it retransmits a lost TCP segment.
const RETRANSMISSION_TIMEOUT: Duration = Duration::from_millis(200);
const CHUNK_BYTES: usize = 64 << 10;
const RETRANSMISSIONS_MAX: u32 = 4;
/// How often the proxy checks whether a stopped node listens again.
const NODE_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// How the proxy treats the bytes in one direction of a connection, from mildest to most severe.
#[derive(Clone, Copy, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
pub enum Delivery {
    #[default]
    Pass,
    Delay(Duration),
    /// Imitates the loss of this percentage of packets, which a TCP stream shows as stalls.
    Lossy(u8),
    /// Bytes are withheld until the fault is healed. The connection stays open at both ends.
    Hold,
}

impl Delivery {
    /// Returns how long to delay one chunk of bytes.
    fn delay(self, random: &mut Random) -> Duration {
        match self {
            Self::Delay(delay) => delay,
            Self::Lossy(percent) => (0..RETRANSMISSIONS_MAX)
                .take_while(|_| random.percent(percent.into()))
                .map(|retry| RETRANSMISSION_TIMEOUT * (1 << retry))
                .sum(),
            Self::Pass | Self::Hold => Duration::ZERO,
        }
    }
}

/// The faults applied to the connections that one node opens to another.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct Link {
    pub requests: Delivery,
    pub responses: Delivery,
    /// Whether the proxy closes existing and new connections immediately.
    pub cut: bool,
}

impl Link {
    /// Closes existing and new connections.
    pub const CUT: Self = Self { requests: Delivery::Pass, responses: Delivery::Pass, cut: true };
    /// Withholds traffic in both directions without closing the connection.
    pub const BLACK_HOLE: Self =
        Self { requests: Delivery::Hold, responses: Delivery::Hold, cut: false };
    /// Delivers requests but withholds their responses.
    pub const NO_RESPONSES: Self =
        Self { requests: Delivery::Pass, responses: Delivery::Hold, cut: false };

    /// Combines two overlapping faults, keeping the more severe one in each direction.
    #[must_use]
    pub fn combine(self, other: Self) -> Self {
        Self {
            requests: self.requests.max(other.requests),
            responses: self.responses.max(other.responses),
            cut: self.cut || other.cut,
        }
    }

    /// Returns a link that delays each direction by half of `round_trip`.
    pub fn with_round_trip(round_trip: Duration) -> Self {
        let way = Delivery::Delay(round_trip / 2);
        Self { requests: way, responses: way, cut: false }
    }
}

/// A node's advertised peer address, where the proxy listens, and its real listen address.
#[derive(Clone, Copy, Debug)]
pub struct Route {
    pub advertised: SocketAddr,
    pub listening: SocketAddr,
}

/// The faulty links, keyed by the node that connects and the node that it connects to.
pub type Links = HashMap<(usize, usize), Link>;

/// Applies `link` to the connections that `targets` open to `others`. On connections that `others`
/// open, requests and responses travel the opposite way, so their faults are swapped.
pub fn links_between(targets: &[usize], others: &[usize], link: Link) -> Links {
    let swapped = Link { requests: link.responses, responses: link.requests, ..link };
    let pairs = targets.iter().flat_map(|target| others.iter().map(|other| (*target, *other)));
    pairs
        .flat_map(|(target, other)| [((target, other), link), ((other, target), swapped)])
        .collect()
}

/// Merges overlapping faults.
pub(crate) fn combine<'a>(faults: impl Iterator<Item = &'a Links>) -> Links {
    let mut combined = Links::new();
    for (pair, link) in faults.flatten() {
        let entry = combined.entry(*pair).or_default();
        *entry = entry.combine(*link);
    }
    combined
}

/// A fault-injecting TCP proxy between the nodes. Its methods identify a node by its index in the
/// list of routes given at start. Dropping it closes all connections.
#[derive(Debug)]
pub struct PeerProxy {
    links: watch::Sender<Links>,
    shared: Arc<Shared>,
    listeners: Vec<AbortHandle>,
    nodes: usize,
    recordings: Option<Arc<Mutex<Vec<Vec<u8>>>>>,
}

/// Receives the bytes of one direction of one connection.
pub type StreamObserver = Box<dyn FnMut(&[u8]) + Send>;

struct Shared {
    /// The node that uses each source address.
    sources: Mutex<HashMap<IpAddr, usize>>,
    has_identified_source: AtomicBool,
    plaintext_observer: OnceLock<Arc<dyn PlaintextObserver>>,
    new_observer: Box<dyn Fn() -> StreamObserver + Send + Sync>,
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shared").field("sources", &self.sources).finish_non_exhaustive()
    }
}

impl PeerProxy {
    /// Compiles the library that nodes must preload for the proxy to identify them.
    pub(crate) fn build_library(folder: &Path) -> Result<PathBuf, ProgramError> {
        tools::build(include_str!("tools/source_address.c"), "source_address.so", folder)
    }

    pub async fn start(routes: &[Route]) -> io::Result<Self> {
        Self::start_observing(routes, || Box::new(|_| {})).await
    }

    /// Starts a proxy that records all traffic.
    pub async fn start_recording(routes: &[Route]) -> io::Result<Self> {
        let recordings = Arc::<Mutex<Vec<Vec<u8>>>>::default();
        let shared = Arc::clone(&recordings);
        let new_observer = move || -> StreamObserver {
            let mut streams = lock(&shared);
            let index = streams.len();
            let shared = Arc::clone(&shared);
            streams.push(Vec::new());
            Box::new(move |bytes| lock(&shared)[index].extend_from_slice(bytes))
        };
        let mut proxy = Self::start_observing(routes, new_observer).await?;
        proxy.recordings = Some(recordings);
        Ok(proxy)
    }

    /// Starts a proxy that passes each direction of each connection to a new observer.
    pub async fn start_observing(
        routes: &[Route],
        new_observer: impl Fn() -> StreamObserver + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let (links, watching) = watch::channel(Links::new());
        let shared = Arc::new(Shared {
            sources: Mutex::default(),
            plaintext_observer: OnceLock::new(),
            has_identified_source: AtomicBool::new(false),
            new_observer: Box::new(new_observer),
        });
        let mut listeners = Vec::new();
        for (to, route) in routes.iter().enumerate() {
            let listener = TcpListener::bind(route.advertised).await?;
            let task = serve(listener, *route, to, watching.clone(), Arc::clone(&shared));
            listeners.push(tokio::spawn(task).abort_handle());
        }
        Ok(Self { links, shared, listeners, nodes: routes.len(), recordings: None })
    }

    /// Decrypts all later connections, and closes those from unidentified sources.
    pub(crate) fn decrypt_for(&self, observer: Arc<dyn PlaintextObserver>) {
        self.shared.plaintext_observer.get_or_init(|| observer);
    }

    /// Registers a node's process id, so that its connections can be identified. Call it again
    /// after each restart.
    pub fn set_process(&self, node: usize, process_id: u32) {
        lock(&self.shared.sources).insert(source_address(process_id), node);
    }

    /// Whether any connection came from a registered process. It never does if the nodes' binary is
    /// statically linked, because `LD_PRELOAD` has no effect then.
    pub fn has_identified_source(&self) -> bool {
        self.shared.has_identified_source.load(Ordering::Relaxed)
    }

    /// Atomically replaces the faults on all links.
    pub fn replace(&self, links: Links) {
        self.links.send_replace(links);
    }

    /// Sets the faults on connections that `from` opens to `to`. Connections opened by `to` are
    /// unaffected.
    pub fn set(&self, from: usize, to: usize, link: Link) {
        self.links.send_modify(|links| {
            links.insert((from, to), link);
        });
    }

    /// Atomically applies `link` in both directions between the nodes in `side` and all other
    /// nodes.
    pub fn partition(&self, side: &[usize], link: Link) {
        self.links.send_modify(|links| {
            for from in 0..self.nodes {
                for to in 0..self.nodes {
                    if side.contains(&from) != side.contains(&to) {
                        links.insert((from, to), link);
                    }
                }
            }
        });
    }

    /// Removes all network faults.
    pub fn heal(&self) {
        self.links.send_modify(Links::clear);
    }

    /// Returns the traffic recorded so far, one entry per connection and direction.
    pub fn recordings(&self) -> Vec<Vec<u8>> {
        lock(self.recordings.as_ref().expect("the proxy must be started with recording on")).clone()
    }
}

impl Drop for PeerProxy {
    fn drop(&mut self) {
        for listener in &self.listeners {
            listener.abort();
        }
    }
}

async fn serve(
    mut listener: TcpListener,
    route: Route,
    to: usize,
    links: watch::Receiver<Links>,
    shared: Arc<Shared>,
) {
    // Aborting the listener task drops this set, which closes all its connections.
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let Ok((caller, address)) = accepted else { continue };
                let link =
                    LinkWatcher { links: links.clone(), shared: Arc::clone(&shared), address, to };
                shared.has_identified_source.fetch_or(link.source().is_some(), Ordering::Relaxed);
                connections.spawn(connect(caller, route.listening, link));
            }
            Some(ended) = connections.join_next() => {
                if matches!(ended, Ok(Err(_))) && TcpStream::connect(route.listening).await.is_err() {
                    drop(listener);
                    listener = listen_once_node_does(route).await;
                }
            }
        }
    }
}

async fn listen_once_node_does(route: Route) -> TcpListener {
    loop {
        if TcpStream::connect(route.listening).await.is_ok()
            && let Ok(listener) = TcpListener::bind(route.advertised).await
        {
            return listener;
        }
        sleep(NODE_POLL_INTERVAL).await;
    }
}

fn source_address(process_id: u32) -> IpAddr {
    Ipv4Addr::from_bits(SOURCE_ADDRESS_BASE.to_bits() + process_id).into()
}

/// Follows the faults on the link that one connection uses.
#[derive(Clone)]
struct LinkWatcher {
    links: watch::Receiver<Links>,
    shared: Arc<Shared>,
    /// The connection's source address.
    address: SocketAddr,
    to: usize,
}

impl LinkWatcher {
    fn source(&self) -> Option<usize> {
        lock(&self.shared.sources).get(&self.address.ip()).copied()
    }

    fn current(&self) -> Link {
        if self.links.borrow().is_empty() {
            return Link::default();
        }
        let Some(from) = self.source() else { return Link::CUT };
        self.links.borrow().get(&(from, self.to)).copied().unwrap_or_default()
    }

    async fn until(&mut self, state: impl Fn(Link) -> bool) {
        while !state(self.current()) {
            if self.links.changed().await.is_err() {
                // The proxy was dropped, so this task is about to be aborted.
                std::future::pending::<()>().await;
            }
        }
    }
}

/// Forwards one connection until it ends. Fails if the node at `target` does not accept it.
async fn connect(
    mut caller: TcpStream,
    target: SocketAddr,
    mut link: LinkWatcher,
) -> io::Result<()> {
    if link.current().cut {
        return Ok(());
    }
    let mut callee = TcpStream::connect(target).await?;
    for stream in [&caller, &callee] {
        // Disable Nagle's algorithm, so that the proxy adds no unintended delay.
        let _ = stream.set_nodelay(true);
    }
    tokio::select! {
        () = forward(&mut caller, &mut callee, link.clone()) => return Ok(()),
        () = link.until(|link| link.cut) => {}
    }
    for stream in [caller, callee] {
        // With a linger time of zero, closing a socket sends a TCP reset.
        let _ = stream.set_zero_linger();
    }
    Ok(())
}

async fn forward(caller: &mut TcpStream, callee: &mut TcpStream, link: LinkWatcher) {
    let Some(observer) = link.shared.plaintext_observer.get() else {
        return pump_both_ways(caller, callee, &link).await;
    };
    let Some(from) = link.source() else { return };
    // The faults apply before decryption, so that they also affect the caller's handshake.
    let (near, far) = tokio::io::duplex(CHUNK_BYTES);
    let relay = async {
        // An error ends the connection, which both nodes notice.
        let _ = decryption::relay(far, callee, [from, link.to], observer).await;
        let _ = callee.shutdown().await;
    };
    tokio::join!(pump_both_ways(caller, near, &link), Box::pin(relay));
}

async fn pump_both_ways(
    caller: &mut TcpStream,
    callee: impl AsyncRead + AsyncWrite,
    link: &LinkWatcher,
) {
    let (caller_reads, caller_writes) = caller.split();
    let (callee_reads, callee_writes) = tokio::io::split(callee);
    let requests = pump(caller_reads, callee_writes, link.clone(), |link| link.requests);
    let responses = pump(callee_reads, caller_writes, link.clone(), |link| link.responses);
    tokio::join!(requests, responses);
}

/// Copies one direction of a proxied connection. Delayed bytes are queued, so that added latency
/// does not reduce throughput.
async fn pump(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    mut link: LinkWatcher,
    delivery: fn(Link) -> Delivery,
) {
    let (queue, mut due) = mpsc::channel::<(Instant, Vec<u8>)>(1024);
    let mut observe = (link.shared.new_observer)();
    let mut random = Random::new(link.address.port().into());
    let reading = link.clone();
    let read = async move {
        let mut buffer = vec![0; CHUNK_BYTES];
        while let Ok(len @ 1..) = from.read(&mut buffer).await {
            observe(&buffer[..len]);
            let delay = delivery(reading.current()).delay(&mut random);
            if queue.send((Instant::now() + delay, buffer[..len].to_vec())).await.is_err() {
                return;
            }
        }
    };
    let write = async move {
        while let Some((when, bytes)) = due.recv().await {
            // Tokio rounds timers up to a millisecond, which would delay bytes that are due now.
            if when > Instant::now() {
                sleep_until(when).await;
            }
            link.until(|link| delivery(link) != Delivery::Hold).await;
            if to.write_all(&bytes).await.is_err() {
                return;
            }
        }
        let _ = to.shutdown().await;
    };
    tokio::join!(read, write);
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    const SHORT: Duration = Duration::from_millis(100);
    const LONG: Duration = Duration::from_secs(10);

    /// Starts a proxy with an echo server as node 1. The test acts as node 0, but its process id is
    /// not registered yet.
    async fn start_echo_proxy() -> (PeerProxy, SocketAddr) {
        let echo = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let listening = echo.local_addr().expect("bound");
        tokio::spawn(async move {
            while let Ok((stream, _)) = echo.accept().await {
                tokio::spawn(async move {
                    let (mut reads, mut writes) = stream.into_split();
                    let _ = tokio::io::copy(&mut reads, &mut writes).await;
                });
            }
        });
        let free = || std::net::TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr());
        let advertised = free().expect("a port");
        let unused = Route { advertised: free().expect("a port"), listening };
        let proxy = PeerProxy::start_recording(&[unused, Route { advertised, listening }]).await;
        (proxy.expect("the ports are free"), advertised)
    }

    async fn connect_as_node(address: SocketAddr) -> io::Result<TcpStream> {
        let socket = tokio::net::TcpSocket::new_v4()?;
        socket.bind((source_address(std::process::id()), 0).into())?;
        socket.connect(address).await
    }

    #[test]
    fn a_lossy_link_stalls_its_share_of_chunks() {
        let mut random = Random::new(1);
        let delays = (0..10_000).map(|_| Delivery::Lossy(20).delay(&mut random));
        let stalled = delays.filter(|delay| *delay >= RETRANSMISSION_TIMEOUT).count();
        assert!((1_800..2_200).contains(&stalled), "{stalled}");
    }

    async fn ping(stream: &mut TcpStream, limit: Duration) -> Option<Duration> {
        let start = Instant::now();
        stream.write_all(b"ping").await.ok()?;
        read_echo(stream, limit).await.then(|| start.elapsed())
    }

    async fn read_echo(stream: &mut TcpStream, limit: Duration) -> bool {
        let mut response = [0; 4];
        matches!(timeout(limit, stream.read_exact(&mut response)).await, Ok(Ok(_)))
    }

    #[tokio::test]
    async fn faults_apply_to_open_connections_and_can_be_healed() {
        let (proxy, address) = start_echo_proxy().await;
        let mut stream = connect_as_node(address).await.expect("connected");
        assert!(ping(&mut stream, LONG).await.is_some());
        assert_eq!(proxy.recordings(), [b"ping", b"ping"], "there and back");

        proxy.set_process(0, std::process::id());
        proxy.set(0, 1, Link::with_round_trip(SHORT));
        assert!(ping(&mut stream, LONG).await.expect("a response") >= SHORT);

        for silence in [Link::NO_RESPONSES, Link::BLACK_HOLE] {
            proxy.set(0, 1, silence);
            assert!(ping(&mut stream, SHORT).await.is_none());
            proxy.heal();
            assert!(read_echo(&mut stream, LONG).await, "withheld bytes must arrive");
        }

        // Cutting the connections that node 1 opens to node 0 must not affect one that node 0
        // opened to node 1.
        proxy.set(1, 0, Link::CUT);
        assert!(ping(&mut stream, LONG).await.is_some());

        proxy.partition(&[0], Link::CUT);
        assert!(ping(&mut stream, LONG).await.is_none());
        let mut next = connect_as_node(address).await.expect("the listener is there");
        assert!(ping(&mut next, LONG).await.is_none(), "a cut link must close new connections");
        proxy.heal();
        let mut next = connect_as_node(address).await.expect("connected");
        assert!(ping(&mut next, LONG).await.is_some());
    }
}
