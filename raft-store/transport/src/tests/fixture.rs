//! A client and a server on real sockets. Each server has its own runtime, so that a test can kill
//! it.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use rustls::ServerConfig;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsAcceptor;

use crate::frame::{FrameKind, FrameWriter, Welcome};
use crate::testing::{FixedRoster, SoftwareIdentity};
use crate::{
    BoxFuture, CallError, CancellationToken, Channel, Identity, NodeId, Options, PeerCaller,
    PeerRejection, Peers, Roster, Service, SignError, UploadAborted, UploadBody, UploadTimeouts,
};

pub(super) const CLIENT: NodeId = 1;

pub(super) const SERVER: NodeId = 2;

/// A chunk of an upload.
pub(super) static CHUNK: [u8; 64 << 10] = [7; 64 << 10];

/// A timeout far longer than any passing test needs.
pub(super) const TEST_TIMEOUT: Duration = Duration::from_mins(1);

pub(super) const UPLOAD_TIMEOUTS: UploadTimeouts =
    UploadTimeouts { chunk: TEST_TIMEOUT, response: TEST_TIMEOUT };

/// A test service that echoes, waits, hangs, panics or rejects, depending on the request text.
pub(super) struct ScriptedService {
    pub(super) calls: AtomicUsize,
    /// Lets a test pause the service. Each added permit lets it answer one request with the text
    /// "wait", or read one upload chunk.
    pub(super) gate: Semaphore,
    pub(super) uploads: mpsc::UnboundedSender<Result<usize, UploadAborted>>,
}

impl Service for ScriptedService {
    fn call(
        &self,
        from: PeerCaller,
        _: Channel,
        request: Bytes,
    ) -> BoxFuture<'_, Result<Bytes, PeerRejection>> {
        self.calls.fetch_add(1, SeqCst);
        async move {
            match &request[..] {
                b"who" => Ok(format!("{from:?}").into()),
                b"hang" => pending().await,
                b"panic" => panic!("scripted failure"),
                b"refuse" => Err(PeerRejection::Denied("scripted failure".into())),
                b"wait" => {
                    self.gate.acquire().await.expect("never closed").forget();
                    Ok(request)
                }
                _ => Ok(request),
            }
        }
        .boxed()
    }

    fn receive(
        &self,
        _: NodeId,
        header: Bytes,
        mut body: UploadBody,
    ) -> BoxFuture<'_, Result<Bytes, PeerRejection>> {
        async move {
            if header == "refuse" {
                return Err(PeerRejection::Invalid("scripted failure".into()));
            }
            let mut bytes = 0;
            let outcome = loop {
                self.gate.acquire().await.expect("never closed").forget();
                match body.next().await {
                    Ok(Some(chunk)) => bytes += chunk.len(),
                    Ok(None) => break Ok(bytes),
                    Err(error) => break Err(error),
                }
            };
            self.uploads.send(outcome.clone()).expect("the test holds the receiver");
            outcome
                .map(|bytes| bytes.to_string().into())
                .map_err(|error| PeerRejection::Unavailable(error.to_string()))
        }
        .boxed()
    }
}

pub(super) struct TestServer {
    pub(super) peers: Peers,
    pub(super) address: String,
    pub(super) service: Arc<ScriptedService>,
    pub(super) uploads: mpsc::UnboundedReceiver<Result<usize, UploadAborted>>,
    pub(super) stop: CancellationToken,
    pub(super) serving: JoinHandle<()>,
    pub(super) runtime: Option<Runtime>,
}

impl TestServer {
    pub(super) async fn start(
        identity: &dyn SharedIdentity,
        roster: &(impl Roster + Clone),
        options: Options,
    ) -> Self {
        Self::start_at("127.0.0.1:0", identity, roster, options).await
    }

    pub(super) async fn start_at(
        address: &str,
        identity: &dyn SharedIdentity,
        roster: &(impl Roster + Clone),
        options: Options,
    ) -> Self {
        let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let peers = Peers::new(identity.shared(), Arc::new(roster.clone()), options).unwrap();
        let address = address.to_owned();
        let listener = runtime.spawn(async { TcpListener::bind(address).await });
        let listener = listener.await.unwrap().unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (sender, uploads) = mpsc::unbounded_channel();
        let service = Arc::new(ScriptedService {
            calls: AtomicUsize::new(0),
            gate: Semaphore::new(0),
            uploads: sender,
        });
        let stop = CancellationToken::new();
        let serving = {
            let peers = peers.clone();
            let service = Arc::clone(&service);
            let stop = stop.clone();
            runtime.spawn(async move { peers.serve(listener, service, stop).await })
        };
        Self { peers, address, service, uploads, stop, serving, runtime: Some(runtime) }
    }

    pub(super) fn kill(&mut self) {
        self.runtime.take().expect("killed once").shutdown_background();
    }

    pub(super) fn calls(&self) -> usize {
        self.service.calls.load(SeqCst)
    }

    pub(super) async fn wait_for_calls(&self, calls: usize) {
        wait_until(|| self.calls() >= calls).await;
    }
}

impl Drop for TestServer {
    fn drop(&mut self) {
        if self.runtime.is_some() {
            self.kill();
        }
    }
}

pub(super) trait SharedIdentity {
    fn shared(&self) -> Arc<dyn Identity>;
}

impl<I: Identity + Clone> SharedIdentity for I {
    fn shared(&self) -> Arc<dyn Identity> {
        Arc::new(self.clone())
    }
}

/// An identity that presents one public key but signs with a different key.
#[derive(Clone)]
pub(super) struct MismatchedIdentity {
    pub(super) presented: SoftwareIdentity,
    pub(super) signer: SoftwareIdentity,
}

impl Identity for MismatchedIdentity {
    fn spki(&self) -> &[u8] {
        self.presented.spki()
    }

    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, SignError> {
        self.signer.sign(message)
    }
}

/// A client and a server that trust each other's keys.
pub(super) struct TestPair {
    pub(super) client: Peers,
    pub(super) server: TestServer,
    /// The members that the server accepts.
    pub(super) roster: FixedRoster,
    pub(super) identities: [SoftwareIdentity; 2],
}

pub(super) async fn pair(options: Options) -> TestPair {
    let identities = [SoftwareIdentity::generate(), SoftwareIdentity::generate()];
    let members = || FixedRoster::new([(CLIENT, &identities[0]), (SERVER, &identities[1])]);
    let roster = members();
    let server = TestServer::start(&identities[1], &roster, options.clone()).await;
    let client = Peers::new(identities[0].shared(), Arc::new(members()), options).unwrap();
    TestPair { client, server, roster, identities }
}

impl TestPair {
    pub(super) async fn call(
        &self,
        channel: Channel,
        request: impl Into<Bytes>,
    ) -> Result<Bytes, CallError> {
        self.call_within(TEST_TIMEOUT, channel, request).await
    }

    pub(super) async fn call_within(
        &self,
        time: Duration,
        channel: Channel,
        request: impl Into<Bytes>,
    ) -> Result<Bytes, CallError> {
        let deadline = Instant::now() + time;
        self.client.call(SERVER, &self.server.address, channel, request.into(), deadline).await
    }

    /// Starts a call as a task.
    pub(super) fn start(
        &self,
        channel: Channel,
        request: &'static str,
    ) -> JoinHandle<Result<Bytes, CallError>> {
        let client = self.client.clone();
        let address = self.server.address.clone();
        let deadline = Instant::now() + TEST_TIMEOUT;
        tokio::spawn(async move {
            client.call(SERVER, &address, channel, request.into(), deadline).await
        })
    }
}

pub(super) async fn wait_until(mut condition: impl FnMut() -> bool) {
    let waiting = async {
        while !condition() {
            sleep(Duration::from_millis(2)).await;
        }
    };
    timeout(TEST_TIMEOUT, waiting).await.expect("the condition never came true");
}

/// Awaits a future that should complete promptly, and fails the test on timeout.
pub(super) async fn promptly<T>(future: impl Future<Output = T>) -> T {
    timeout(TEST_TIMEOUT / 4, future).await.expect("the future did not complete promptly")
}

/// Starts a server that completes the TLS handshake, optionally sends a `Welcome` frame, and then
/// stalls.
pub(super) async fn stalled_server(
    config: Arc<ServerConfig>,
    welcome: bool,
) -> (String, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let task = tokio::spawn(async move {
        let mut open_connections = Vec::new();
        loop {
            let (tcp, _) = listener.accept().await.unwrap();
            let Ok(tls) = TlsAcceptor::from(Arc::clone(&config)).accept(tcp).await else {
                continue;
            };
            let mut writer = FrameWriter::new(tls);
            if welcome {
                let limits = Welcome { frame_bytes_max: 16 << 20, calls_max: 8 };
                let limits = postcard::to_vec(&limits).unwrap();
                writer.write_frame(0, FrameKind::Welcome, &limits).await.unwrap();
                writer.flush().await.unwrap();
            }
            // Keep the connection open without reading from it.
            open_connections.push(writer);
        }
    });
    (address, task)
}
