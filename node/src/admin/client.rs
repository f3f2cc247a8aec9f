//! The admin socket client, used by local commands.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper::{Method, Request, StatusCode, header};
use hyper_util::rt::TokioIo;
use rustix::process::Pid;
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;
use tokio::net::UnixStream;
use tokio::time::{Instant, sleep};

use super::socket_path::SocketPath;
use super::{
    BootstrapRequest, BootstrapResponse, BootstrapStatement, ClaimRequest, ClaimResponse,
    DrainOptions, DrainResponse, Join, NextRecovery, NodeView, RecoveredToken, SignedRecovery,
    socket,
};
use crate::logging::print_stderr;
use crate::slot::AcceptedLogin;

/// How long to wait for a server to open its socket. On first start it generates RSA keys, which
/// takes seconds on a busy machine.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(15);
const READY_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// An error from a request on the admin socket.
#[derive(Debug, Error)]
pub(crate) enum AdminClientError {
    #[error("no server answers on {}: {source}", socket.display())]
    NoServer { socket: PathBuf, source: io::Error },
    #[error("{}: {source}: run this as the user of the server, or as root", socket.display())]
    Denied { socket: PathBuf, source: io::Error },
    #[error("{}: {source}", socket.display())]
    Transport { socket: PathBuf, source: Box<dyn std::error::Error + Send + Sync> },
    #[error("the server runs an older version, which does not know this command")]
    UnsupportedCommand,
    #[error("{0}")]
    Rejected(String),
}

/// Lets commands, whose errors are plain messages, use `?` on admin requests.
impl From<AdminClientError> for String {
    fn from(error: AdminClientError) -> Self {
        error.to_string()
    }
}

#[derive(Clone, Debug)]
pub(crate) struct AdminClient {
    socket: PathBuf,
}

impl AdminClient {
    /// Creates a client for the server that uses this data directory.
    pub(crate) fn new(data_dir: &Path) -> Self {
        Self { socket: socket(data_dir) }
    }

    /// Fails if the current user is denied access to the socket. A missing socket is not an error.
    pub(crate) fn check_access(&self) -> Result<(), AdminClientError> {
        match SocketPath::new(&self.socket)
            .and_then(|path| std::os::unix::net::UnixStream::connect(path.as_ref()))
        {
            Err(source) if source.kind() == io::ErrorKind::PermissionDenied => {
                Err(AdminClientError::Denied { socket: self.socket.clone(), source })
            }
            _ => Ok(()),
        }
    }

    /// Returns the id of the process listening on the socket, or `None` if no server is running.
    pub(crate) async fn server_pid(&self) -> Result<Option<Pid>, AdminClientError> {
        self.check_access()?;
        let Ok(stream) = self.connect().await else { return Ok(None) };
        let peer = stream.peer_cred().map_err(self.transport_error())?;
        Ok(peer.pid().and_then(Pid::from_raw))
    }

    pub(crate) async fn node(&self) -> Result<NodeView, AdminClientError> {
        self.call(Method::GET, "/v1/node", &()).await
    }

    /// Like [`AdminClient::node`], but waits for a server that is still starting and generating its
    /// HSM keys.
    pub(crate) async fn wait_for_node(&self) -> Result<NodeView, AdminClientError> {
        let deadline = Instant::now() + STARTUP_TIMEOUT;
        let mut has_warned = false;
        loop {
            match self.node().await {
                Err(AdminClientError::NoServer { .. }) if Instant::now() < deadline => {
                    if !std::mem::replace(&mut has_warned, true) {
                        print_stderr("no server answers yet: waiting for it to start");
                    }
                    sleep(POLL_INTERVAL).await;
                }
                // The first attempt to unseal is still running.
                Ok(NodeView { phase, note: None, .. }) if phase == super::AWAITING_SEAL => {
                    sleep(POLL_INTERVAL).await;
                }
                result => return result,
            }
        }
    }

    /// Waits until a node that just became a member is ready for API calls. It receives its TLS
    /// certificate a moment after it starts serving, and a script's next call could fail before
    /// then. A timeout is ignored, because the node has become a member either way.
    pub(crate) async fn await_ready(&self) {
        let deadline = Instant::now() + READY_TIMEOUT;
        let is_ready = |node: NodeView| node.phase == "serving" && node.ready;
        while Instant::now() < deadline && !self.node().await.is_ok_and(is_ready) {
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(crate) async fn prepare(&self) -> Result<BootstrapStatement, AdminClientError> {
        self.call(Method::POST, "/v1/init/prepare", &()).await
    }

    pub(crate) async fn bootstrap(
        &self,
        request: &BootstrapRequest,
    ) -> Result<BootstrapResponse, AdminClientError> {
        self.call(Method::POST, "/v1/init", request).await
    }

    /// Starts a join and returns immediately. Poll [`AdminClient::node`] for progress.
    pub(crate) async fn join(&self, join: &Join) -> Result<(), AdminClientError> {
        self.call(Method::POST, "/v1/join", join).await
    }

    pub(crate) async fn claim(
        &self,
        claim: &ClaimRequest,
    ) -> Result<ClaimResponse, AdminClientError> {
        self.call(Method::POST, "/v1/claim", claim).await
    }

    /// Announces that the node is about to stop, and returns whether that is safe yet.
    pub(crate) async fn request_drain(
        &self,
        options: DrainOptions,
    ) -> Result<DrainResponse, AdminClientError> {
        self.call(Method::POST, "/v1/leave", &options).await
    }

    /// Returns the outside key that now seals the node's PIN.
    /// Fails unless the server's own configuration file names `key`.
    pub(crate) async fn reseal(&self, key: Option<&str>) -> Result<String, AdminClientError> {
        self.call(Method::POST, "/v1/reseal", &key).await
    }

    /// Tells the server that its PKCS#11 token has accepted a login.
    pub(crate) async fn accept_login(&self, login: &AcceptedLogin) -> Result<(), AdminClientError> {
        self.call(Method::POST, "/v1/accepted-login", login).await
    }

    /// Makes the server retry the HSM login, and returns once the PIN is accepted.
    pub(crate) async fn retry_pin(&self) -> Result<(), AdminClientError> {
        self.call(Method::POST, "/v1/retry-pin", &()).await
    }

    /// Lets the node vote in Raft again after it was fenced, that is, barred from voting because a
    /// peer reported that it had lost votes or log entries. Returns a label of that peer, or `None`
    /// if the node was not fenced.
    pub(crate) async fn unfence(&self) -> Result<Option<String>, AdminClientError> {
        self.call(Method::POST, "/v1/end-doubt", &()).await
    }

    pub(crate) async fn next_recovery(&self) -> Result<NextRecovery, AdminClientError> {
        self.call(Method::GET, "/v1/recover-access", &()).await
    }

    pub(crate) async fn recover_access(
        &self,
        signed: &SignedRecovery,
    ) -> Result<RecoveredToken, AdminClientError> {
        self.call(Method::POST, "/v1/recover-access", signed).await
    }

    /// Sets the log level if one is given, and returns the current level.
    pub(crate) async fn log_level(
        &self,
        level: Option<String>,
    ) -> Result<String, AdminClientError> {
        self.call(Method::POST, "/v1/log-level", &level).await
    }

    async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, AdminClientError> {
        let stream = self
            .connect()
            .await
            .map_err(|source| AdminClientError::NoServer { socket: self.socket.clone(), source })?;
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
            .await
            .map_err(self.transport_error())?;
        let driver = tokio::spawn(connection);
        let body = serde_json::to_vec(body).map_err(self.transport_error())?;
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(header::HOST, "localhost")
            .header(header::CONTENT_TYPE, "application/json")
            .body(Full::new(Bytes::from(body)))
            .map_err(self.transport_error())?;
        let response = sender.send_request(request).await.map_err(self.transport_error())?;
        let status = response.status();
        let bytes =
            response.into_body().collect().await.map_err(self.transport_error())?.to_bytes();
        driver.abort();
        if status.is_success() {
            serde_json::from_slice(&bytes).map_err(self.transport_error())
        } else if status == StatusCode::NOT_FOUND {
            Err(AdminClientError::UnsupportedCommand)
        } else {
            Err(AdminClientError::Rejected(String::from_utf8_lossy(&bytes).into_owned()))
        }
    }

    async fn connect(&self) -> io::Result<UnixStream> {
        let address = SocketPath::new(&self.socket)?;
        UnixStream::connect(&address).await
    }

    fn transport_error<E: std::error::Error + Send + Sync + 'static>(
        &self,
    ) -> impl Fn(E) -> AdminClientError {
        let socket = self.socket.clone();
        move |source| AdminClientError::Transport {
            socket: socket.clone(),
            source: Box::new(source),
        }
    }
}
