//! A minimal HTTP/1.1 client for the load generator.

use std::fmt::Write as _;
use std::ops::Range;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use super::request::Request;

pub(super) struct Connection {
    stream: TlsStream<TcpStream>,
    response: Vec<u8>,
    expects_401: bool,
}

impl Connection {
    pub(super) fn new(stream: TlsStream<TcpStream>, expects_401: bool) -> Self {
        Self { stream, expects_401, response: Vec::with_capacity(16 * 1024) }
    }

    pub(super) async fn exchange(&mut self, request: &Request) -> Vec<u8> {
        self.stream
            .write_all(&encode_request(request))
            .await
            .expect("the connection is kept alive");
        self.stream.flush().await.expect("the connection is kept alive");
        self.response.clear();
        let body = loop {
            let read = self.stream.read_buf(&mut self.response).await;
            assert!(
                read.expect("the connection is kept alive") > 0,
                "the server closed the connection"
            );
            if let Some(body) =
                body_range(&self.response).filter(|body| self.response.len() >= body.end)
            {
                break body;
            }
        };
        let is_expected = self.response.starts_with(if self.expects_401 {
            b"HTTP/1.1 401"
        } else {
            b"HTTP/1.1 20"
        });
        assert!(is_expected, "unexpected response: {}", String::from_utf8_lossy(&self.response));
        self.response[body].to_vec()
    }
}

fn encode_request(request: &Request) -> Vec<u8> {
    let Request { path, headers, body } = request;
    let mut head = format!("POST {path} HTTP/1.1\r\nhost: 127.0.0.1\r\n");
    for (name, value) in headers {
        write!(head, "{name}: {value}\r\n").expect("writing to a String cannot fail");
    }
    write!(head, "content-length: {}\r\n\r\n", body.len())
        .expect("writing to a String cannot fail");
    let mut bytes = head.into_bytes();
    bytes.extend_from_slice(body);
    bytes
}

/// Returns the byte range of the response body, or `None` until its end is known. A chunked body,
/// which Vault sends above 2 KiB, keeps its framing.
fn body_range(response: &[u8]) -> Option<Range<usize>> {
    const LENGTH: &[u8] = b"\r\ncontent-length: ";
    let start = find(response, b"\r\n\r\n")? + 4;
    let head = &response[..start];
    if find(head, b"\r\ntransfer-encoding: chunked").is_some() {
        return response.ends_with(b"\r\n0\r\n\r\n").then_some(start..response.len());
    }
    let digits = head.get(find(head, LENGTH)? + LENGTH.len()..)?;
    let length = digits.iter().take_while(|digit| digit.is_ascii_digit());
    let length = length.fold(0, |length, digit| length * 10 + usize::from(digit - b'0'));
    Some(start..start + length)
}

fn find(bytes: &[u8], needle: &[u8]) -> Option<usize> {
    bytes.windows(needle.len()).position(|window| window.eq_ignore_ascii_case(needle))
}

#[cfg(test)]
mod tests {
    use super::body_range;

    #[test]
    fn body_range_is_parsed_from_headers() {
        assert_eq!(body_range(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n"), None);
        assert_eq!(
            body_range(b"HTTP/1.1 200 OK\r\ncontent-length: 12\r\nx: y\r\n\r\n{"),
            Some(45..57)
        );
        let chunked = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n";
        assert_eq!(body_range(chunked), Some(47..59));
        assert_eq!(body_range(&chunked[..54]), None);
    }
}
