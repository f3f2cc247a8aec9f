//! The HTTP/1.1 client for all outbound requests. It follows no redirects.

mod connector;

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioTimer;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::{CancellationToken, DropGuard};
use zeroize::Zeroizing;

use self::connector::{Connector, send_error};
use crate::endpoint::Endpoint;
use crate::error::SendError;
use crate::proxy::Proxy;
use crate::remote::{ATTEMPT_TIMEOUT, RemoteEndpoint, within};

/// S3 closes a connection after about 20 idle seconds, and a firewall may drop one silently.
const IDLE_TIME_MAX: Duration = Duration::from_secs(15);
/// The slowest transfer that does not time out.
const BYTES_PER_SECOND_MIN: u64 = 32 << 10;
const SMALL_RESPONSE_BYTES: usize = 4 << 10;

/// A client for one server. It reuses its connections, and closes them when it is dropped.
#[derive(Debug)]
pub(crate) struct HttpClient {
    connector: Connector,
    pool: Mutex<Option<Arc<Pool>>>,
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

impl HttpClient {
    pub(crate) fn new(endpoint: Endpoint, ca_file: Option<PathBuf>, proxy: Option<Proxy>) -> Self {
        let connector = Connector::Configured { endpoint, ca_file, proxy };
        Self { connector, pool: Mutex::default() }
    }

    pub(crate) fn for_remote(remote: RemoteEndpoint) -> Self {
        Self { connector: Connector::Remote(remote), pool: Mutex::default() }
    }

    /// Sends a request once, and reads the whole response.
    pub(crate) async fn send(
        &self,
        request: Request<Bytes>,
        limits: Limits,
    ) -> Result<Response<Bytes>, SendError> {
        let (head, body) = self.exchange(request, limits).await?.into_parts();
        Ok(Response::from_parts(head, body?))
    }

    /// Like [`Self::send`], but still returns the status if the body is too long or breaks off.
    pub(crate) async fn exchange(
        &self,
        request: Request<Bytes>,
        limits: Limits,
    ) -> Result<Response<Result<Bytes, SendError>>, SendError> {
        let new_pool = || Arc::new(Pool::new(self.connector.clone()));
        let pool = Arc::clone(self.pool().get_or_insert_with(new_pool));
        let result = pool.exchange(request, limits).await;
        // Whatever broke this connection has probably broken the idle ones too, and a server that
        // rejects a request may not have read its body. Requests in progress keep the old pool.
        if !matches!(&result, Ok(response) if response.status().is_success() && response.body().is_ok())
        {
            self.pool().take_if(|current| Arc::ptr_eq(current, &pool));
        }
        result
    }

    fn pool(&self) -> MutexGuard<'_, Option<Arc<Pool>>> {
        self.pool.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug)]
struct Pool {
    client: Client<Connector, Full<Bytes>>,
    /// Closes the sockets. hyper alone would wait forever to flush one that the server does not read.
    _cancel_tasks: DropGuard,
}

impl Pool {
    fn new(connector: Connector) -> Self {
        let token = CancellationToken::new();
        let client = Client::builder(CancellableExecutor(token.clone()))
            .http1_title_case_headers(true)
            .pool_idle_timeout(IDLE_TIME_MAX)
            .pool_timer(TokioTimer::new())
            .build(connector);
        Self { client, _cancel_tasks: token.drop_guard() }
    }

    async fn exchange(
        &self,
        request: Request<Bytes>,
        limits: Limits,
    ) -> Result<Response<Result<Bytes, SendError>>, SendError> {
        let head_timeout = limits.silence + transfer_time(request.body().len());
        let response = within(head_timeout, self.client.request(request.map(Full::new))).await?;
        let (head, body) = response.map_err(|error| send_error(&error))?.into_parts();
        match read_body(body, limits).await {
            Err(timeout @ SendError::Timeout(_)) => Err(timeout),
            body => Ok(Response::from_parts(head, body)),
        }
    }
}

#[derive(Clone)]
struct CancellableExecutor(CancellationToken);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for CancellableExecutor {
    fn execute(&self, task: F) {
        tokio::spawn(self.0.clone().run_until_cancelled_owned(task));
    }
}

async fn read_body(mut body: Incoming, limits: Limits) -> Result<Bytes, SendError> {
    // A small response may contain a secret, of which a growing buffer would leave copies.
    let mut bytes = Zeroizing::new(Vec::with_capacity(SMALL_RESPONSE_BYTES));
    let started = Instant::now();
    loop {
        // Only bytes that have arrived earn more time, so a trickle ends almost as soon as silence.
        let allowed = limits.silence + transfer_time(bytes.len());
        let next = timeout_at(started + allowed, within(limits.silence, body.frame())).await;
        let Some(frame) = next.map_err(|_| SendError::Timeout(allowed))?? else { break };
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

/// hyper's own message is often only "connection error".
pub(crate) fn with_cause(error: &dyn std::error::Error) -> io::Error {
    let cause = error.source().map_or_default(|cause| format!(": {cause}"));
    io::Error::other(format!("{error}{cause}"))
}

#[cfg(test)]
mod tests {
    use http::Method;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::time;

    use super::*;
    use crate::error::DestinationError;

    #[tokio::test]
    async fn a_timeout_abandons_a_request_that_the_server_does_not_read() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint: Endpoint =
            format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
        let client = HttpClient::new(endpoint.clone(), None, None);
        let body = Bytes::from(vec![0; 64 << 20]);
        let request = endpoint.request(Method::PUT, "/").body(body.clone()).unwrap();
        let stalls = async {
            let mut stream = listener.accept().await.unwrap().0;
            stream.read_u8().await.unwrap();
            time::pause();
            stream
        };
        let (result, _open) = tokio::join!(client.send(request, Limits::default()), stalls);
        assert!(matches!(result, Err(SendError::Timeout(_))), "{result:?}");
        time::sleep(Duration::from_secs(1)).await;
        assert!(body.is_unique(), "the connection's task must have ended");
    }

    #[tokio::test]
    async fn a_trickling_body_times_out_although_it_is_never_silent() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint: Endpoint =
            format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
        let client = HttpClient::new(endpoint.clone(), None, None);
        let request = endpoint.request(Method::GET, "/").body(Bytes::new()).unwrap();
        let trickle = async {
            let mut stream = listener.accept().await.unwrap().0;
            stream.read_u8().await.unwrap();
            stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 300\r\n\r\n").await.unwrap();
            while stream.write_all(b" ").await.is_ok() {
                time::sleep(Duration::from_millis(10)).await;
            }
        };
        let limits = Limits { silence: Duration::from_millis(500), response_bytes: 8 << 20 };
        let (result, ()) = tokio::join!(client.send(request, limits), trickle);
        assert!(matches!(result, Err(SendError::Timeout(_))), "{result:?}");
    }

    #[tokio::test]
    async fn an_error_of_the_connector_keeps_its_kind() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = Endpoint::https(&listener.local_addr().unwrap().to_string());
        let ca_file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&ca_file, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----")
            .unwrap();
        let client = HttpClient::new(endpoint.clone(), Some(ca_file.path().into()), None);
        let request = endpoint.request(Method::GET, "/").body(Bytes::new()).unwrap();
        let error = client.send(request, Limits::default()).await.unwrap_err();
        assert!(matches!(error, SendError::DestinationError(DestinationError::NoTrustedCa)));
    }
}
