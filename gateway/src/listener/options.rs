//! The timeouts and limits of a listener.

use std::time::Duration;

use model_types::Network;

/// The timeouts and limits of a listener, and the proxies that it trusts.
#[derive(Clone, Debug)]
pub struct ServeOptions {
    /// The timeout for the PROXY header and the TLS handshake together.
    pub handshake_timeout: Duration,
    /// The timeout for an HTTP/1.1 request head, and the idle timeout of unauthenticated
    /// connections.
    pub header_read_timeout: Duration,
    /// The idle timeout of connections that have had an authenticated request.
    pub idle_timeout: Duration,
    /// Replaces `header_read_timeout` for unauthenticated clients while the listener is nearly
    /// full.
    pub throttled_timeout: Duration,
    /// The connection limit. Beyond it, a new connection evicts an old one, preferably
    /// unauthenticated.
    pub connections_max: usize,
    /// The maximum number of concurrent requests on one HTTP/2 connection.
    pub streams_max: u32,
    /// How long active requests may take to finish at shutdown.
    pub drain_timeout: Duration,
    /// The proxies that are trusted to report the client's address.
    pub trusted_proxies: Vec<Network>,
    /// Trusted proxies report the client's address in a PROXY header instead of `X-Forwarded-For`.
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
