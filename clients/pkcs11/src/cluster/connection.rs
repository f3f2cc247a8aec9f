//! One HTTP/1.1 connection over TLS.

use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::{ClientConfig, ClientConnection};
use rustls_pki_types::ServerName;

use super::response::Response;
use crate::config::Address;
use crate::fork::without_fork;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Dropping a connection closes its socket, and sends nothing.
pub(super) struct Connection {
    tls: ClientConnection,
    socket: Socket,
}

struct Socket {
    stream: TcpStream,
    deadline: Instant,
}

impl Connection {
    pub(super) fn open(
        address: &Address,
        config: Arc<ClientConfig>,
        deadline: Instant,
    ) -> io::Result<Self> {
        let name = ServerName::try_from(address.host.clone()).map_err(io::Error::other)?;
        let mut connected = Err(io::Error::other("the host name has no address"));
        for candidate in (address.host.as_str(), address.port).to_socket_addrs()? {
            let limit = time_left(deadline)?.min(CONNECT_TIMEOUT);
            connected = TcpStream::connect_timeout(&candidate, limit);
            if connected.is_ok() {
                break;
            }
        }
        let stream = connected?;
        stream.set_nodelay(true)?;
        let tls = without_fork(|| ClientConnection::new(config, name)).map_err(io::Error::other)?;
        let mut connection = Self { tls, socket: Socket { stream, deadline } };
        while connection.tls.is_handshaking() {
            connection.send_pending()?;
            if connection.receive()? == 0 {
                return Err(io::Error::other("the connection closed during the TLS handshake"));
            }
        }
        Ok(connection)
    }

    pub(super) fn exchange(&mut self, request: &[u8], deadline: Instant) -> io::Result<Response> {
        self.socket.deadline = deadline;
        self.tls.set_buffer_limit(None);
        self.tls.writer().write_all(request)?;
        self.send_pending()?;
        Response::read(&mut BufReader::new(self))
    }

    fn send_pending(&mut self) -> io::Result<()> {
        while self.tls.wants_write() {
            self.tls.write_tls(&mut self.socket)?;
        }
        Ok(())
    }

    fn receive(&mut self) -> io::Result<usize> {
        let received = self.tls.read_tls(&mut self.socket)?;
        without_fork(|| self.tls.process_new_packets()).map_err(io::Error::other)?;
        Ok(received)
    }
}

impl Read for Connection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.tls.reader().read(buffer) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.receive()?,
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
                    return Err(io::Error::other("the connection was closed"));
                }
                result => return result,
            };
        }
    }
}

impl Socket {
    /// Repeats a system call that one of the application's signal handlers has interrupted.
    fn until_deadline(
        &self,
        call: &mut dyn FnMut(&TcpStream, Duration) -> io::Result<usize>,
    ) -> io::Result<usize> {
        loop {
            match call(&self.stream, time_left(self.deadline)?) {
                Err(error)
                    if matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::WouldBlock) => {}
                result => return result,
            }
        }
    }
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.until_deadline(&mut |mut stream, limit| {
            stream.set_read_timeout(Some(limit))?;
            stream.read(buffer)
        })
    }
}

// Do not forward `write_vectored`. Only `TcpStream::write` is certain to pass `MSG_NOSIGNAL`, and
// SIGPIPE ends most C programs.
impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.until_deadline(&mut |mut stream, limit| {
            stream.set_write_timeout(Some(limit))?;
            stream.write(bytes)
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn time_left(deadline: Instant) -> io::Result<Duration> {
    let left = deadline.checked_duration_since(Instant::now()).filter(|left| !left.is_zero());
    left.ok_or_else(|| io::Error::new(ErrorKind::TimedOut, "no response within the time limit"))
}
