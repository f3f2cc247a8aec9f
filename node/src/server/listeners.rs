//! Binds the server's TCP listeners and manages the tasks that serve them.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsFd;

use tokio::net::{TcpListener, TcpSocket};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::failure::ServerError;

/// How many connections can wait to be accepted. The kernel drops further attempts, and the client
/// repeats them only after a second, which is our clients' connect timeout. Tokio's default of 128
/// overflows when many clients reconnect at once. Linux caps the value at `net.core.somaxconn`.
const BACKLOG: u32 = 4096;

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
pub(super) fn bind(section: &'static str, address: SocketAddr) -> Result<TcpListener, ServerError> {
    let mut bound = listen(address);
    // `[::]` means all addresses, so fall back to IPv4 on a host without IPv6.
    if let Err(error) = &bound
        && address.ip() == Ipv6Addr::UNSPECIFIED
        && error.kind() != std::io::ErrorKind::AddrInUse
    {
        bound = listen((Ipv4Addr::UNSPECIFIED, address.port()).into());
    }
    bound.map_err(|source| ServerError::Listen { section, address, source })
}

fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // A restarted node must be able to bind while its old connections are in TIME_WAIT.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Duplicates a listener, so that the socket stays open while one server hands over to the next.
pub(super) fn duplicate_listener(listener: &TcpListener) -> std::io::Result<TcpListener> {
    let copy = listener.as_fd().try_clone_to_owned()?;
    TcpListener::from_std(copy.into())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::net::TcpStream;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn a_burst_of_connections_waits_to_be_accepted() {
        let listener = bind("api", (Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let mut waiting = Vec::new();
        for number in 0..500 {
            // Nothing is accepted, so a dropped attempt would never succeed.
            let connect = TcpStream::connect(listener.local_addr().unwrap());
            let connected = timeout(Duration::from_secs(30), connect).await;
            waiting.push(connected.unwrap_or_else(|_| panic!("{number} was dropped")).unwrap());
        }
    }
}
