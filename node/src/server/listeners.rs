//! Binds the server's TCP listeners and manages the tasks that serve them.

use std::net::SocketAddr;
use std::os::fd::AsFd;

use tokio::net::{TcpListener, TcpSocket};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::failure::ServerError;
use crate::socket::bind_socket;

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

/// A port that belongs to this process, but refuses connections unless a server is listening on it.
///
/// The kernel completes connections to a listening socket even if nothing accepts them, so clients
/// of a starting node would wait. A refusal tells clients and load balancers of any protocol at once
/// that nothing was sent, so they can repeat even a write on another node.
pub(super) struct ReservedPort {
    key: &'static str,
    address: SocketAddr,
    /// Bound, but never listening.
    reservation: TcpSocket,
}

impl ReservedPort {
    /// Reserves an address. `key` is its configuration key, for error messages.
    pub(super) fn new(key: &'static str, address: SocketAddr) -> Result<Self, ServerError> {
        let reservation = bind_socket(address).map_err(listen_error(key, address))?;
        let port = Self { key, address: reservation.local_addr()?, reservation };
        // Linux lets all sockets with `SO_REUSEADDR` share a port until one of them has listened.
        drop(port.listen()?);
        Ok(port)
    }

    /// Accepts connections until the returned listener is dropped.
    pub(super) fn listen(&self) -> Result<TcpListener, ServerError> {
        // Share the port only for this moment, so that no other process can bind it.
        self.reservation.set_reuseaddr(true)?;
        let listener = bind(self.key, self.address);
        self.reservation.set_reuseaddr(false)?;
        listener
    }
}

/// Listens on an address. `key` is its configuration key, for error messages.
pub(super) fn bind(key: &'static str, address: SocketAddr) -> Result<TcpListener, ServerError> {
    bind_socket(address)
        .and_then(|socket| socket.listen(BACKLOG))
        .map_err(listen_error(key, address))
}

fn listen_error(
    key: &'static str,
    address: SocketAddr,
) -> impl FnOnce(std::io::Error) -> ServerError {
    move |source| ServerError::Listen { key, address, source }
}

/// Duplicates a listener, so that the socket stays open while one server hands over to the next.
pub(super) fn duplicate_listener(listener: &TcpListener) -> std::io::Result<TcpListener> {
    let copy = listener.as_fd().try_clone_to_owned()?;
    TcpListener::from_std(copy.into())
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use tokio::net::TcpStream;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn a_reserved_port_refuses_clients_and_other_servers() {
        let port = ReservedPort::new("api.listen", (Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        // The connections of one server must not keep the next one from listening.
        let mut connections = Vec::new();
        for _ in 0..3 {
            let refused = TcpStream::connect(port.address).await.unwrap_err();
            assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
            assert!(matches!(bind("peers.listen", port.address), Err(ServerError::Listen { .. })));
            assert!(matches!(
                ReservedPort::new("aws.listen", port.address),
                Err(ServerError::Listen { .. })
            ));

            let listener = port.listen().unwrap();
            connections.push(TcpStream::connect(port.address).await.unwrap());
            connections.push(listener.accept().await.unwrap().0);
        }
    }

    #[tokio::test]
    async fn a_burst_of_connections_waits_to_be_accepted() {
        let listener = bind("api.listen", (Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let mut waiting = Vec::new();
        for number in 0..500 {
            // Nothing is accepted, so a dropped attempt would never succeed.
            let connect = TcpStream::connect(listener.local_addr().unwrap());
            let connected = timeout(Duration::from_secs(30), connect).await;
            waiting.push(connected.unwrap_or_else(|_| panic!("{number} was dropped")).unwrap());
        }
    }
}
