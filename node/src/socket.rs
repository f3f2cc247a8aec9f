//! Binds a TCP socket as the server does.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::net::TcpSocket;

pub(crate) fn bind_socket(address: SocketAddr) -> std::io::Result<TcpSocket> {
    let bound = bind_exactly(address);
    // `[::]` means all addresses, so fall back to IPv4 on a host without IPv6.
    if let Err(error) = &bound
        && address.ip() == Ipv6Addr::UNSPECIFIED
        && error.kind() != std::io::ErrorKind::AddrInUse
    {
        return bind_exactly((Ipv4Addr::UNSPECIFIED, address.port()).into());
    }
    bound
}

fn bind_exactly(address: SocketAddr) -> std::io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // A restarted node must be able to bind while its old connections are in TIME_WAIT.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}
