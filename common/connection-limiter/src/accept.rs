//! Accepted sockets, out of the way of libraries that use `select`.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;

use rustix::io::fcntl_dupfd_cloexec;
use tokio::net::{TcpListener, TcpStream};

/// `select` can not wait for descriptors from this one on (`FD_SETSIZE`), and the PKCS#11 modules of
/// network HSMs may use it.
pub const FIRST_ACCEPTED: u16 = 1024;

/// The next connection. Its descriptor is [`FIRST_ACCEPTED`] or higher, if the process may have one.
pub async fn accept(listener: &TcpListener) -> io::Result<(TcpStream, SocketAddr)> {
    let (mut stream, from) = listener.accept().await?;
    if stream.as_raw_fd() < FIRST_ACCEPTED.into()
        && let Ok(higher) = fcntl_dupfd_cloexec(&stream, FIRST_ACCEPTED.into())
    {
        stream = TcpStream::from_std(higher.into())?;
    }
    // Answers are small and waited for. If this fails, the connection is broken and a read says so.
    let _ = stream.set_nodelay(true);
    Ok((stream, from))
}
