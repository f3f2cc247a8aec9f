//! A fault-injecting TCP proxy between nodes. Each node advertises a proxy listener as its peer
//! address, and the proxy forwards to the real one.
//!
//! Faults are set per directed link. All connections come from loopback, so the source node is
//! identified by looking up which process owns the socket. The lookup is lazy, because nodes
//! connect before the harness knows their process ids. While any fault is active, connections from
//! unidentified sources are closed, since the fault might apply to them; nodes then reconnect.
//!
//! Bytes are delayed but never dropped from a live stream: real TCP would retransmit them, and a
//! gap would break TLS.

use std::collections::HashMap;
use std::fs;
use std::io;
use std::net::{SocketAddr, SocketAddrV4};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until};

/// How the proxy treats the bytes in one direction of a connection.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum Delivery {
    #[default]
    Pass,
    Delay(Duration),
    /// Bytes are withheld until the fault is healed. The connection stays open at both ends.
    Hold,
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

    /// Returns a link that delays requests but not responses.
    pub fn slow(requests: Duration) -> Self {
        Self { requests: Delivery::Delay(requests), ..Self::default() }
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

type Links = HashMap<(usize, usize), Link>;

/// A fault-injecting TCP proxy between the nodes. Its methods identify a node by its index in the
/// list of routes given at start. Dropping it closes all connections.
#[derive(Debug)]
pub struct PeerProxy {
    links: watch::Sender<Links>,
    shared: Arc<Shared>,
    listeners: Vec<AbortHandle>,
    nodes: usize,
}

#[derive(Debug, Default)]
struct Shared {
    process_ids: Mutex<HashMap<u32, usize>>,
    /// The recorded traffic, one buffer per connection and direction. `None` if recording is off.
    recordings: Option<Mutex<Vec<Recording>>>,
}

type Recording = Arc<Mutex<Vec<u8>>>;

impl PeerProxy {
    pub async fn start(routes: &[Route]) -> io::Result<Self> {
        Self::begin(routes, Shared::default()).await
    }

    /// Starts a proxy that records all traffic.
    pub async fn start_recording(routes: &[Route]) -> io::Result<Self> {
        Self::begin(routes, Shared { recordings: Some(Mutex::default()), ..Shared::default() })
            .await
    }

    async fn begin(routes: &[Route], shared: Shared) -> io::Result<Self> {
        let (links, watching) = watch::channel(Links::new());
        let shared = Arc::new(shared);
        let mut listeners = Vec::new();
        for (to, route) in routes.iter().enumerate() {
            let listener = TcpListener::bind(route.advertised).await?;
            let listening = route.listening;
            let task = serve(listener, listening, to, watching.clone(), Arc::clone(&shared));
            listeners.push(tokio::spawn(task).abort_handle());
        }
        Ok(Self { links, shared, listeners, nodes: routes.len() })
    }

    /// Registers a node's process id, so that its connections can be identified. Call it again
    /// after each restart.
    pub fn set_process(&self, node: usize, process_id: u32) {
        let mut process_ids = lock(&self.shared.process_ids);
        process_ids.retain(|_, known| *known != node);
        process_ids.insert(process_id, node);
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
        let recordings =
            self.shared.recordings.as_ref().expect("the proxy must be started with recording on");
        lock(recordings).iter().map(|recording| lock(recording).clone()).collect()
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
    listener: TcpListener,
    target: SocketAddr,
    to: usize,
    links: watch::Receiver<Links>,
    shared: Arc<Shared>,
) {
    let destination = listener.local_addr().expect("the listener is bound");
    // Aborting the listener task drops this set, which closes all its connections.
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            Some(_) = connections.join_next() => continue,
        };
        let Ok((caller, address)) = accepted else { continue };
        let from = ConnectionSource {
            address,
            destination,
            shared: Arc::clone(&shared),
            node: OnceLock::new(),
        };
        let from = Arc::new(from);
        let link = LinkWatcher { links: links.clone(), from, to };
        connections.spawn(connect(caller, target, link));
    }
}

impl Shared {
    /// Returns the node whose process opened the connection from `address` to `destination`.
    fn find_source_node(&self, address: SocketAddr, destination: SocketAddr) -> Option<usize> {
        let process_ids = lock(&self.process_ids).clone();
        if process_ids.is_empty() {
            return None;
        }
        let wanted = format!("socket:[{}]", socket_inode(address, destination)?);
        process_ids.iter().find_map(|(process_id, node)| {
            let owns_socket =
                fs::read_dir(format!("/proc/{process_id}/fd")).ok()?.flatten().any(|file| {
                    fs::read_link(file.path()).is_ok_and(|link| link.as_os_str() == wanted.as_str())
                });
            owns_socket.then_some(*node)
        })
    }
}

/// How many times to scan `/proc/net/tcp` for a socket. Reading the file is not atomic and can miss
/// a line.
const LOOKUP_ATTEMPTS: usize = 20;

/// Finds the socket inode of the connection from `address` to `destination` in `/proc/net/tcp`. Fields 2
/// and 3 are the local and remote `address:port` in hex, and field 10 is the inode. Both ends must
/// match, because several connections can share a local port.
fn socket_inode(address: SocketAddr, destination: SocketAddr) -> Option<String> {
    let (SocketAddr::V4(address), SocketAddr::V4(destination)) = (address, destination) else {
        return None;
    };
    let end = |end: SocketAddrV4| {
        format!("{:08X}:{:04X}", u32::from_ne_bytes(end.ip().octets()), end.port())
    };
    let (near, far) = (end(address), end(destination));
    (0..LOOKUP_ATTEMPTS).find_map(|_| {
        fs::read_to_string("/proc/net/tcp").ok()?.lines().find_map(|line| {
            let mut fields = line.split_whitespace().skip(1);
            let is_match = fields.next()? == near && fields.next()? == far;
            let inode = fields.nth(6)?;
            (is_match && inode != "0").then(|| inode.to_owned())
        })
    })
}

impl Shared {
    fn new_recording(&self) -> Option<Recording> {
        let recording = Recording::default();
        lock(self.recordings.as_ref()?).push(Arc::clone(&recording));
        Some(recording)
    }
}

/// The source of a proxied connection.
struct ConnectionSource {
    address: SocketAddr,
    destination: SocketAddr,
    shared: Arc<Shared>,
    /// The node that opened the connection, resolved on first use. `None` if it is not a known
    /// node.
    node: OnceLock<Option<usize>>,
}

impl ConnectionSource {
    fn node(&self) -> Option<usize> {
        *self.node.get_or_init(|| self.shared.find_source_node(self.address, self.destination))
    }
}

#[derive(Clone)]
struct LinkWatcher {
    links: watch::Receiver<Links>,
    from: Arc<ConnectionSource>,
    to: usize,
}

impl LinkWatcher {
    fn current(&self) -> Link {
        if self.links.borrow().is_empty() {
            return Link::default();
        }
        let Some(from) = self.from.node() else { return Link::CUT };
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

async fn connect(caller: TcpStream, target: SocketAddr, mut link: LinkWatcher) {
    if link.current().cut {
        return;
    }
    let Ok(callee) = TcpStream::connect(target).await else { return };
    for stream in [&caller, &callee] {
        // Disable Nagle's algorithm, so that the proxy adds no unintended delay.
        let _ = stream.set_nodelay(true);
    }
    let (caller_reads, caller_writes) = caller.into_split();
    let (callee_reads, callee_writes) = callee.into_split();
    let requests = pump(caller_reads, callee_writes, link.clone(), |link| link.requests);
    let responses = pump(callee_reads, caller_writes, link.clone(), |link| link.responses);
    tokio::select! {
        ((), ()) = async { tokio::join!(requests, responses) } => {}
        () = link.until(|link| link.cut) => {}
    }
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
    let recording = link.from.shared.new_recording();
    let reading = link.clone();
    let read = async move {
        let mut buffer = vec![0; 64 * 1024];
        while let Ok(len @ 1..) = from.read(&mut buffer).await {
            if let Some(recording) = &recording {
                lock(recording).extend_from_slice(&buffer[..len]);
            }
            let delay = match delivery(reading.current()) {
                Delivery::Delay(delay) => delay,
                Delivery::Pass | Delivery::Hold => Duration::ZERO,
            };
            if queue.send((Instant::now() + delay, buffer[..len].to_vec())).await.is_err() {
                return;
            }
        }
    };
    let write = async move {
        while let Some((when, bytes)) = due.recv().await {
            sleep_until(when).await;
            link.until(|link| delivery(link) != Delivery::Hold).await;
            if to.write_all(&bytes).await.is_err() {
                return;
            }
        }
        let _ = to.shutdown().await;
    };
    tokio::join!(read, write);
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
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
        let mut stream = TcpStream::connect(address).await.expect("connected");
        assert!(ping(&mut stream, LONG).await.is_some());
        assert_eq!(proxy.recordings(), [b"ping", b"ping"], "there and back");

        proxy.set_process(0, std::process::id());
        proxy.set(0, 1, Link::slow(SHORT));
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
        let mut next = TcpStream::connect(address).await.expect("the listener is there");
        assert!(ping(&mut next, LONG).await.is_none(), "a cut link must close new connections");
        proxy.heal();
        let mut next = TcpStream::connect(address).await.expect("connected");
        assert!(ping(&mut next, LONG).await.is_some());
    }
}
