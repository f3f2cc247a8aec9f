//! Reads a node's Prometheus metrics.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Fetches the `/metrics` page of an admin listener. Returns `None` if the node does not respond.
pub async fn scrape(admin_address: &str) -> Option<String> {
    let mut stream = TcpStream::connect(admin_address).await.ok()?;
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await.ok()?;
    let mut text = String::new();
    stream.read_to_string(&mut text).await.ok()?;
    Some(text)
}

/// Returns the value of the first series on the page that starts with `name`.
pub fn value(page: &str, name: &str) -> Option<u64> {
    let line = page.lines().find(|line| line.starts_with(name))?;
    line.rsplit(' ').next()?.parse().ok()
}
