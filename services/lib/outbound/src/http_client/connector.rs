//! Opens the connections of an HTTP client.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Mutex;
use std::task::{Context, Poll};

use http::Uri;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;

use super::with_cause;
use crate::endpoint::Endpoint;
use crate::error::SendError;
use crate::proxy::Proxy;
use crate::remote::{ATTEMPT_TIMEOUT, RemoteEndpoint, Stream, within};

/// Connects to one server and ignores the URI of a request. Every connection in a pool has
/// therefore passed the address checks of [`RemoteEndpoint`].
#[derive(Clone, Debug)]
pub(super) enum Connector {
    Remote(RemoteEndpoint),
    /// The file is read for each connection, so that a new CA needs no restart.
    Configured {
        endpoint: Endpoint,
        ca_file: Option<PathBuf>,
        proxy: Option<Proxy>,
    },
}

impl Connector {
    async fn connect(self) -> Result<Box<dyn Stream>, SendError> {
        let remote = match self {
            Self::Remote(remote) => remote,
            Self::Configured { endpoint, ca_file, proxy } => {
                let ca = ca_file.as_deref().filter(|_| endpoint.is_https).map(read_ca);
                endpoint.url(ca.transpose()?.as_deref())?.remote.with_proxy(proxy.as_ref())
            }
        };
        within(ATTEMPT_TIMEOUT, remote.connect()).await?
    }
}

fn read_ca(file: &Path) -> io::Result<String> {
    files::pem::certificates(&files::read(file).map_err(io::Error::other)?)
        .map_err(|error| io::Error::other(error.with_path(file)))
}

impl tower_service::Service<Uri> for Connector {
    type Response = TokioIo<Box<dyn Stream>>;
    type Error = ConnectError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, ConnectError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), ConnectError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let connect = self.clone().connect();
        Box::pin(async {
            connect.await.map(TokioIo::new).map_err(|error| ConnectError(Some(error).into()))
        })
    }
}

impl Connection for Box<dyn Stream> {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

/// Carries a [`SendError`] through `hyper-util`, which returns a cause only by shared reference.
#[derive(Debug, thiserror::Error)]
#[error("cannot connect")]
pub(super) struct ConnectError(Mutex<Option<SendError>>);

/// Recovers the connector's error, because its kind decides whether a request is repeated.
pub(super) fn send_error(error: &hyper_util::client::legacy::Error) -> SendError {
    let cause = error.source().unwrap_or(error);
    let original = cause.downcast_ref().and_then(|ConnectError(slot)| slot.lock().ok()?.take());
    original.unwrap_or_else(|| with_cause(cause).into())
}
