//! An HTTP/1.1 client for one endpoint, which reuses its connections and follows no redirects.

use std::error::Error;
use std::io;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::header::{HOST, USER_AGENT};
use http::{Method, Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use zeroize::Zeroizing;

use crate::endpoint::Endpoint;
use crate::error::SendError;
use crate::proxy::Proxy;
use crate::remote::ATTEMPT_TIMEOUT;

/// S3 closes a connection after about 20 idle seconds, and a firewall may drop one silently.
const IDLE_TIME_MAX: Duration = Duration::from_secs(15);
/// The slowest transfer that does not time out.
const BYTES_PER_SECOND_MIN: u64 = 32 << 10;
const SMALL_RESPONSE_BYTES: usize = 4 << 10;

/// The connections to one endpoint.
#[derive(Debug)]
pub(crate) struct HttpPool {
    pub(crate) endpoint: Endpoint,
    ca_file: Option<PathBuf>,
    proxy: Option<Proxy>,
    idle: Mutex<Vec<Connection>>,
}

/// The limits of one request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// How long the server may be silent, in addition to the time for sending the request's body.
    pub(crate) silence: Duration,
    pub(crate) response_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { silence: ATTEMPT_TIMEOUT, response_bytes: 64 << 10 }
    }
}

#[derive(Debug)]
struct Connection {
    sender: SendRequest<Full<Bytes>>,
    last_used: Instant,
    /// Dropping the set closes the socket, even in the middle of a request.
    _driver: JoinSet<hyper::Result<()>>,
}

impl HttpPool {
    pub(crate) fn new(endpoint: Endpoint, ca_file: Option<PathBuf>, proxy: Option<Proxy>) -> Self {
        Self { endpoint, ca_file, proxy, idle: Mutex::default() }
    }

    /// Starts building a request. `target` is an encoded path and query below the endpoint.
    pub(crate) fn request(&self, method: Method, target: &str) -> http::request::Builder {
        Request::builder()
            .method(method)
            .uri(format!("{}{target}", self.endpoint.path))
            .header(HOST, &self.endpoint.authority)
            .header(USER_AGENT, concat!("strongroom/", env!("CARGO_PKG_VERSION")))
    }

    /// Sends a request once, and reads the whole response.
    pub(crate) async fn send(
        &self,
        request: Request<Bytes>,
        limits: Limits,
    ) -> Result<Response<Bytes>, SendError> {
        // Whatever broke this connection has probably broken the idle ones too.
        self.exchange(request, limits).await.inspect_err(|_| self.idle().clear())
    }

    async fn exchange(
        &self,
        request: Request<Bytes>,
        limits: Limits,
    ) -> Result<Response<Bytes>, SendError> {
        let head_timeout = limits.silence + transfer_time(request.body().len());
        let (mut connection, response) = within(head_timeout, async {
            let mut connection = within(ATTEMPT_TIMEOUT, self.connection()).await?;
            let response = connection.sender.send_request(request.map(Full::new)).await;
            Ok((connection, response.map_err(|error| with_cause(&error))?))
        })
        .await?;
        let (head, body) = response.into_parts();
        let body_timeout = limits.silence + transfer_time(limits.response_bytes);
        let body = within(body_timeout, read_body(body, limits)).await?;
        // A server that rejects a request may not have read its body.
        if head.status.is_success() {
            connection.last_used = Instant::now();
            self.idle().push(connection);
        }
        Ok(Response::from_parts(head, body))
    }

    async fn connection(&self) -> Result<Connection, SendError> {
        while let Some(mut connection) = self.take_idle() {
            if connection.sender.ready().await.is_ok() {
                return Ok(connection);
            }
        }
        let url = self.endpoint.url(self.read_ca()?.as_deref())?.with_proxy(self.proxy.as_ref());
        let stream = TokioIo::new(url.remote.connect().await?);
        let handshake = http1::Builder::new().title_case_headers(true).handshake(stream);
        let (sender, connection) = handshake.await.map_err(|error| with_cause(&error))?;
        let mut driver = JoinSet::new();
        driver.spawn(connection);
        Ok(Connection { sender, last_used: Instant::now(), _driver: driver })
    }

    /// The file is read for each connection, so that a new CA needs no restart.
    fn read_ca(&self) -> io::Result<Option<String>> {
        let Some(file) = self.ca_file.as_ref().filter(|_| self.endpoint.is_https) else {
            return Ok(None);
        };
        files::pem::certificates(&files::read(file).map_err(io::Error::other)?)
            .map(Some)
            .map_err(|error| io::Error::other(format!("{}: {error}", file.display())))
    }

    fn take_idle(&self) -> Option<Connection> {
        let mut idle = self.idle();
        idle.retain(|connection| connection.last_used.elapsed() < IDLE_TIME_MAX);
        idle.pop()
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Connection>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn read_body(mut body: Incoming, limits: Limits) -> Result<Bytes, SendError> {
    // A small response may contain a secret, of which a growing buffer would leave copies.
    let mut bytes = Zeroizing::new(Vec::with_capacity(SMALL_RESPONSE_BYTES));
    while let Some(frame) = within(limits.silence, async { Ok(body.frame().await) }).await? {
        let data = frame.map_err(|_| SendError::BrokenOff)?.into_data().unwrap_or_default();
        if bytes.len() + data.len() > limits.response_bytes {
            return Err(SendError::TooLong(limits.response_bytes));
        }
        bytes.extend_from_slice(&data);
    }
    Ok(std::mem::take(&mut *bytes).into())
}

fn transfer_time(bytes: usize) -> Duration {
    Duration::from_secs(bytes as u64 / BYTES_PER_SECOND_MIN)
}

async fn within<T>(
    limit: Duration,
    step: impl Future<Output = Result<T, SendError>>,
) -> Result<T, SendError> {
    timeout(limit, step).await.unwrap_or(Err(SendError::Timeout(limit)))
}

/// hyper's own message is often only "connection error".
fn with_cause(error: &hyper::Error) -> io::Error {
    let cause = error.source().map(|cause| format!(": {cause}")).unwrap_or_default();
    io::Error::other(format!("{error}{cause}"))
}
