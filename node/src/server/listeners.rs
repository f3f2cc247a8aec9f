//! Binds the server's TCP listeners and manages the tasks that serve them.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsFd;

use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::failure::ServerError;

/// A handle for stopping the task that serves a listener.
pub(super) struct ListenerTask {
    pub(super) stop: CancellationToken,
    pub(super) task: JoinHandle<()>,
}

impl ListenerTask {
    pub(super) async fn shutdown(self) {
        self.stop.cancel();
        let _ = self.task.await;
    }
}

/// Binds an address. `section` is its configuration section, for error messages.
pub(super) async fn bind(
    section: &'static str,
    address: SocketAddr,
) -> Result<TcpListener, ServerError> {
    let mut bound = TcpListener::bind(address).await;
    // `[::]` means all addresses, so fall back to IPv4 on a host without IPv6.
    if let Err(error) = &bound
        && address.ip() == Ipv6Addr::UNSPECIFIED
        && error.kind() != std::io::ErrorKind::AddrInUse
    {
        bound = TcpListener::bind((Ipv4Addr::UNSPECIFIED, address.port())).await;
    }
    bound.map_err(|source| ServerError::Listen { section, address, source })
}

/// Duplicates a listener, so that the socket stays open while one server hands over to the next.
pub(super) fn duplicate_listener(listener: &TcpListener) -> std::io::Result<TcpListener> {
    let copy = listener.as_fd().try_clone_to_owned()?;
    TcpListener::from_std(copy.into())
}
