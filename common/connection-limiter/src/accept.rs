//! Accepts connections on high file descriptors, leaving the low ones to libraries that use
//! `select`.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;

use rustix::io::fcntl_dupfd_cloexec;
use tokio::net::{TcpListener, TcpStream};

/// The lowest file descriptor for accepted sockets (`FD_SETSIZE`). `select` only works with lower
/// descriptors, and the PKCS#11 modules of network HSMs may use it.
pub const ACCEPTED_FD_MIN: u16 = 1024;

/// Accepts a connection and moves it to descriptor [`ACCEPTED_FD_MIN`] or higher, if the process's
/// descriptor limit allows.
pub async fn accept(listener: &TcpListener) -> io::Result<(TcpStream, SocketAddr)> {
    let (mut stream, from) = listener.accept().await?;
    if stream.as_raw_fd() < ACCEPTED_FD_MIN.into()
        && let Ok(higher) = fcntl_dupfd_cloexec(&stream, ACCEPTED_FD_MIN.into())
    {
        stream = TcpStream::from_std(higher.into())?;
    }
    // Disable Nagle's algorithm, because responses are small and latency matters. An error can be
    // ignored: it means that the connection is broken, which the next read reports.
    let _ = stream.set_nodelay(true);
    Ok((stream, from))
}
