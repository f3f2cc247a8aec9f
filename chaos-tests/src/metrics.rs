//! Reads a node's Prometheus metrics and health from its admin listener.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Fetches the `/metrics` page of an admin listener. Returns `None` if the node does not respond.
pub async fn scrape(admin_address: &str) -> Option<String> {
    get(admin_address, "/metrics").await
}

/// Fetches the health report of an admin listener, which is an arbiter's only HTTP listener.
pub async fn health(admin_address: &str) -> Option<wire::Health> {
    let response = get(admin_address, "/v1/sys/health").await?;
    serde_json::from_str(response.split_once("\r\n\r\n")?.1).ok()
}

async fn get(admin_address: &str, path: &str) -> Option<String> {
    let mut stream = TcpStream::connect(admin_address).await.ok()?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).await.ok()?;
    let mut text = String::new();
    stream.read_to_string(&mut text).await.ok()?;
    Some(text)
}

/// Returns the value of the first series on the page that starts with `name`.
pub fn value(page: &str, name: &str) -> Option<u64> {
    let line = page.lines().find(|line| line.starts_with(name))?;
    line.rsplit(' ').next()?.parse().ok()
}
