//! The loopback HTTP listener that receives the OAuth redirect.
//!
//! Any local process or web page can reach it, so a request without this login's `state` is
//! rejected and has no effect.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::CliError;

pub(super) const PATH: &str = "/callback";

const HEAD_BYTES_MAX: u64 = 64 * 1024;
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(30);
const CONNECTIONS_MAX: usize = 64;

pub(super) type Query = BTreeMap<String, String>;

/// Waits for a request with the expected OAuth `state`, and returns its query parameters.
pub(super) async fn wait(listener: TcpListener, state: &str) -> Result<Query, CliError> {
    // Serve connections concurrently, because browsers open some that they never use.
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => {
                let (stream, _) = accepted.map_err(CliError::local)?;
                connections.spawn(tokio::time::timeout(CONNECTION_TIMEOUT, serve(stream, state.to_owned())));
            }
            Some(served) = connections.join_next() => {
                if let Ok(Ok(Some(query))) = served {
                    return Ok(query);
                }
            }
        }
    }
}

async fn serve(mut stream: TcpStream, state: String) -> Option<Query> {
    let mut lines = BufReader::new((&mut stream).take(HEAD_BYTES_MAX)).lines();
    let first = lines.next_line().await.ok()??;
    // Read all headers: closing with unread data would reset the connection, and the browser would
    // show no page.
    while !lines.next_line().await.ok()??.is_empty() {}
    let is_ours = |query: &Query| {
        query.get("state").is_some_and(|it| crypto::digest::equal(state.as_bytes(), it.as_bytes()))
    };
    let query = target(&first).map(fields).filter(is_ours);
    let (status, text) = match &query {
        Some(_) => {
            ("200 OK", "You can close this window. The terminal shows the result of the login.\n")
        }
        None => (
            "400 Bad Request",
            "This request does not match the login that Strongroom is waiting for.\n",
        ),
    };
    let response = format!(
        "HTTP/1.1 {status}\r\nContent-Type: text/plain\r\nContent-Length: {}\r\n\
         Cache-Control: no-store\r\nConnection: close\r\n\r\n{text}",
        text.len()
    );
    let _ = stream.write_all(response.as_bytes()).await;
    query
}

fn target(request_line: &str) -> Option<&str> {
    let target = request_line.strip_prefix("GET ")?.split(' ').next()?;
    target.strip_prefix(PATH)?.strip_prefix('?')
}

pub(super) fn fields(query: &str) -> Query {
    let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (decode(name), decode(value))).collect()
}

fn decode(text: &str) -> String {
    percent_encoding::percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_is_decoded_as_a_form() {
        let query = fields(target("GET /callback?a=x+y%2B%C3%A9&b=100%&c=%é&d HTTP/1.1").unwrap());
        assert_eq!(query.values().collect::<Vec<_>>(), ["x y+é", "100%", "%é"]);
        for other in ["GET /favicon.ico HTTP/1.1", "POST /callback?a=b HTTP/1.1", ""] {
            assert_eq!(target(other), None);
        }
    }
}
