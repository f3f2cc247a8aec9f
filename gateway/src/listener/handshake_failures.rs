//! Logs why TLS handshakes fail, at a limited rate. Appliances often show nothing but "cannot connect",
//! so this line is all that an operator has.

use std::io;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

const INTERVAL: Duration = Duration::from_secs(10);
/// Several lines, so that one failing client cannot hide the error of another.
const LINES_PER_INTERVAL: u32 = 5;

/// The recent failures of one listener.
#[derive(Debug, Default)]
pub(super) struct HandshakeFailures(Mutex<Window>);

#[derive(Debug, Default)]
struct Window {
    started_at: Option<Instant>,
    logged: u32,
    omitted: u64,
}

impl HandshakeFailures {
    /// `addresses` are those of the client and of the listener.
    pub(super) fn log(&self, error: &io::Error, addresses: Option<(SocketAddr, SocketAddr)>) {
        let omitted = self.0.lock().unwrap_or_else(PoisonError::into_inner).admit(Instant::now());
        if let Some(omitted) = omitted {
            let client = addresses.map(|(client, _)| client.to_string());
            let port = addresses.map(|(_, listener)| listener.port());
            tracing::warn!(%error, client, port, omitted, "a TLS handshake failed");
        }
    }
}

impl Window {
    /// If a failure at `now` may be logged, returns how many were omitted before it.
    fn admit(&mut self, now: Instant) -> Option<u64> {
        if self.started_at.is_none_or(|start| now - start >= INTERVAL) {
            self.started_at = Some(now);
            self.logged = 0;
        }
        if self.logged == LINES_PER_INTERVAL {
            self.omitted += 1;
            return None;
        }
        self.logged += 1;
        Some(std::mem::take(&mut self.omitted))
    }
}

#[test]
fn failures_above_the_limit_are_counted_in_the_next_line() {
    let mut window = Window::default();
    let start = Instant::now();
    assert_eq!((0..8).filter_map(|_| window.admit(start)).count(), 5);
    assert_eq!(window.admit(start + INTERVAL), Some(3));
}
