//! The timeouts and limits of a listener.

use std::time::Duration;

use model_types::Network;

/// The timeouts and limits of a listener, and the proxies that it trusts.
#[derive(Clone, Debug)]
pub struct ServeOptions {
    /// For the whole TLS handshake, with a PROXY header before it.
    pub handshake_timeout: Duration,
    /// For the head of a request over HTTP/1.1, and for the next request of a caller whom nobody knows.
    pub header_read_timeout: Duration,
    /// For the next request on a connection on which a caller was authenticated.
    pub idle_timeout: Duration,
    /// In place of `header_read_timeout` for callers whom nobody knows, while few more connections fit.
    pub throttled_timeout: Duration,
    /// For one connection more, an old one is closed: a stranger's first.
    pub connections_max: usize,
    /// Requests at once on one HTTP/2 connection.
    pub streams_max: u32,
    /// How long requests under way may take after `stop`.
    pub drain_timeout: Duration,
    /// Peers that are believed when they say for whom they relay.
    pub trusted_proxies: Vec<Network>,
    /// They say it in a PROXY header, and not in `X-Forwarded-For`.
    pub proxy_protocol: bool,
}

impl Default for ServeOptions {
    fn default() -> Self {
        Self {
            handshake_timeout: Duration::from_secs(10),
            header_read_timeout: Duration::from_secs(75),
            idle_timeout: Duration::from_secs(620),
            throttled_timeout: Duration::from_secs(10),
            connections_max: 10_000,
            streams_max: 250,
            drain_timeout: Duration::from_secs(10),
            trusted_proxies: Vec::new(),
            proxy_protocol: false,
        }
    }
}
