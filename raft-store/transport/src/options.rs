//! Limits and timeouts. The defaults suit members a few milliseconds apart.

use std::time::Duration;

use crate::error::SetupError;

#[derive(Clone, Debug)]
pub struct Options {
    /// The largest request, answer or chunk. The lower limit of the two sides applies.
    pub frame_bytes_max: usize,
    /// Concurrent calls on one connection. Further calls wait until one ends or their deadline
    /// passes.
    pub calls_max: usize,
    pub connect_timeout: Duration,
    /// From the TCP connection to the peer's welcome. Includes two signatures made in HSM slots.
    pub handshake_timeout: Duration,
    /// How often a ping is sent.
    pub ping_interval: Duration,
    /// After so long without a byte from the peer a connection is closed, and its calls fail.
    pub silence_max: Duration,
    /// The same for the receiver of an upload: its sender may have to wait for a disk.
    pub upload_silence_max: Duration,
    /// How long a stop waits for running calls.
    pub drain_timeout: Duration,
    /// After a failed attempt to connect, calls fail at once for this long.
    pub backoff: Duration,
    /// Concurrent inbound handshakes from the addresses of members, and as many from elsewhere. For
    /// one more, an old one is closed.
    pub handshakes_max: usize,
    /// The same for connections of peers that have proved a key which is not in the roster.
    pub strangers_max: usize,
    /// How long such a connection lasts.
    pub stranger_time_max: Duration,
}

/// How long an upload may make no progress.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// For each chunk: to come from the source, and to be accepted by the receiver.
    pub chunk: Duration,
    /// From the last chunk to the answer.
    pub answer: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            frame_bytes_max: 16 << 20,
            calls_max: 256,
            connect_timeout: Duration::from_secs(1),
            handshake_timeout: Duration::from_secs(3),
            ping_interval: Duration::from_secs(1),
            silence_max: Duration::from_secs(4),
            upload_silence_max: Duration::from_secs(30),
            drain_timeout: Duration::from_secs(2),
            backoff: Duration::from_millis(20),
            handshakes_max: 128,
            strangers_max: 16,
            stranger_time_max: Duration::from_secs(10),
        }
    }
}

impl Options {
    pub(crate) fn check(&self) -> Result<(), SetupError> {
        // The length of a frame has 32 bits and includes nine bytes of its header.
        if !(64..=1 << 30).contains(&self.frame_bytes_max) {
            return Err(SetupError::Options("frame_bytes_max must be 64 bytes to 1 GiB"));
        }
        if !(1..=1 << 20).contains(&self.calls_max) {
            return Err(SetupError::Options("calls_max must be 1 to 1,048,576"));
        }
        if self.handshakes_max == 0 || self.ping_interval.is_zero() {
            return Err(SetupError::Options("handshakes_max and ping_interval must not be zero"));
        }
        if self.silence_max <= self.ping_interval {
            return Err(SetupError::Options("silence_max must be longer than ping_interval"));
        }
        Ok(())
    }
}
