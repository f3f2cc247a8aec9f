//! Connects to a host name that may resolve to several addresses.
//!
//! Each address has its own timeout that covers both TCP and TLS, because the kernel accepts
//! connections even for a stopped or stuck process. Otherwise a request would wait out its full
//! timeout on such a node, without knowing that nothing was sent.

use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use http::Uri;
use http::uri::Scheme;
use hyper_rustls::{HttpsConnector, MaybeHttpsStream};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tower_service::Service;

/// The delay before the next address is tried in parallel (Happy Eyeballs, RFC 8305, 5).
const HEAD_START: Duration = Duration::from_millis(250);

type BoxError = Box<dyn std::error::Error + Send + Sync>;
type ConnectFuture<T> = Pin<Box<dyn Future<Output = Result<T, BoxError>> + Send>>;
type Tls = MaybeHttpsStream<TokioIo<TcpStream>>;

#[derive(Clone, Debug)]
pub(crate) struct Connector {
    pub(crate) tls: Arc<ClientConfig>,
    /// The TCP connect timeout. TCP and TLS together get twice as long.
    pub(crate) limit: Duration,
}

#[derive(Debug, thiserror::Error)]
enum ConnectError {
    #[error("no connection within {0:.1?}")]
    Timeout(Duration),
    #[error("the host name resolves to no address")]
    NoAddress,
}

impl Service<Uri> for Connector {
    type Response = Tls;
    type Error = BoxError;
    type Future = ConnectFuture<Tls>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, node: Uri) -> Self::Future {
        let connector = self.clone();
        Box::pin(async move {
            let host = node.host().unwrap_or_default().trim_matches(['[', ']']);
            let default_port = if node.scheme() == Some(&Scheme::HTTP) { 80 } else { 443 };
            let port = node.port_u16().unwrap_or(default_port);
            let addresses = with_timeout(connector.limit, lookup_host((host, port))).await?;
            connector.connect(&node, addresses.collect()).await
        })
    }
}

impl Connector {
    async fn connect(&self, node: &Uri, addresses: Vec<SocketAddr>) -> Result<Tls, BoxError> {
        connect_first(addresses, |address| {
            let tcp = TcpConnector { address, limit: self.limit };
            let mut tls = HttpsConnector::from((tcp, Arc::clone(&self.tls)));
            with_timeout(2 * self.limit, tls.call(node.clone()))
        })
        .await
    }
}

/// Returns the first connection to succeed. Each address is tried once the previous one has failed
/// or had its head start.
async fn connect_first<T, F>(
    addresses: Vec<SocketAddr>,
    connect: impl Fn(SocketAddr) -> F,
) -> Result<T, BoxError>
where
    F: Future<Output = Result<T, BoxError>>,
{
    let mut left = addresses.into_iter();
    let mut attempts = FuturesUnordered::new();
    let mut failed = None;
    loop {
        attempts.extend(left.next().map(&connect));
        let delay = if left.len() > 0 { HEAD_START } else { Duration::MAX };
        match timeout(delay, attempts.next()).await {
            Ok(Some(Ok(connection))) => return Ok(connection),
            Ok(Some(Err(error))) => failed = failed.or(Some(error)),
            Ok(None) => return Err(failed.unwrap_or_else(|| ConnectError::NoAddress.into())),
            Err(_) => {}
        }
    }
}

async fn with_timeout<T, E: Into<BoxError>>(
    limit: Duration,
    connecting: impl Future<Output = Result<T, E>>,
) -> Result<T, BoxError> {
    timeout(limit, connecting).await.map_err(|_| ConnectError::Timeout(limit))?.map_err(Into::into)
}

/// A TCP connector for one fixed address, independent of the host name that TLS verifies.
struct TcpConnector {
    address: SocketAddr,
    limit: Duration,
}

impl Service<Uri> for TcpConnector {
    type Response = TokioIo<TcpStream>;
    type Error = BoxError;
    type Future = ConnectFuture<TokioIo<TcpStream>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let address = self.address;
        let limit = self.limit;
        Box::pin(async move {
            let stream = with_timeout(limit, TcpStream::connect(address)).await?;
            stream.set_nodelay(true)?;
            Ok(TokioIo::new(stream))
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;
    use tokio::time::{Instant, sleep};

    use super::*;

    fn addresses(count: u8) -> Vec<SocketAddr> {
        (1..=count).map(|last| ([127, 0, 0, last], 8443).into()).collect()
    }

    /// Each IP address needs the full timeout, because connecting to another continent can take
    /// most of a second.
    #[tokio::test(start_paused = true)]
    async fn each_resolved_address_has_its_own_timeout() {
        let limit = Duration::from_secs(1);
        let last = addresses(5)[4];
        let far = |address| {
            let connecting = async move {
                sleep(Duration::from_millis(900)).await;
                if address == last { Ok(address) } else { Err("it refuses") }
            };
            with_timeout(limit, connecting)
        };
        assert_eq!(connect_first(addresses(5), far).await.unwrap(), last);

        let began = Instant::now();
        let silent = |_| with_timeout(limit, std::future::pending::<Result<(), BoxError>>());
        let error = connect_first(addresses(5), silent).await.unwrap_err();
        assert_eq!(error.to_string(), "no connection within 1.0s");
        assert_eq!(began.elapsed(), 4 * HEAD_START + limit);
        let nowhere = connect_first(Vec::new(), silent).await.unwrap_err();
        assert_eq!(nowhere.to_string(), "the host name resolves to no address");
    }

    /// A listener that never accepts simulates a stopped process: the kernel still completes the
    /// TCP handshake.
    #[tokio::test]
    async fn stopped_node_does_not_block_other_addresses() {
        let stopped = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let healthy = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let certified = rcgen::generate_simple_self_signed(["kms".to_owned()]).unwrap();
        let key = rustls_pki_types::PrivatePkcs8KeyDer::from(certified.signing_key.serialize_der());
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let server = rustls::ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certified.cert.der().clone()], key.into())
            .unwrap();
        let tls = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(
                crate::trust::custom_roots(certified.cert.pem().as_bytes()).unwrap(),
            )
            .with_no_client_auth();
        let all = [&stopped, &healthy].map(|listener| listener.local_addr().unwrap());
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(server));
        let serving = tokio::spawn(async move {
            let (stream, _) = healthy.accept().await.unwrap();
            acceptor.accept(stream).await.unwrap()
        });
        let connector = Connector { tls: Arc::new(tls), limit: Duration::from_secs(5) };
        let node = Uri::from_static("https://kms:8443");
        connector.connect(&node, all.to_vec()).await.unwrap();
        serving.await.unwrap();
    }
}
