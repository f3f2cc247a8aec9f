//! The transport's limits and timeouts. The defaults assume a few milliseconds of latency between
//! members.

use std::time::Duration;

use crate::error::SetupError;

/// Limits and timeouts for connections between members.
#[derive(Clone, Debug)]
pub struct Options {
    /// The maximum size of a request, response or upload chunk. A connection uses the lower of the
    /// two peers' limits.
    pub frame_bytes_max: usize,
    /// The maximum number of concurrent calls per connection. Further calls wait until one finishes
    /// or their deadline passes.
    pub calls_max: usize,
    pub connect_timeout: Duration,
    /// The time allowed from TCP connect until the server accepts the client. It includes one HSM
    /// signature on each side.
    pub handshake_timeout: Duration,
    /// How often the client sends a keepalive ping.
    pub ping_interval: Duration,
    /// A connection that receives no data for this long is closed, and its calls fail.
    pub idle_timeout: Duration,
    /// The idle timeout when receiving an upload. It is longer because the sender may be waiting
    /// for its disk.
    pub upload_idle_timeout: Duration,
    /// How long shutdown waits for running calls to finish.
    pub drain_timeout: Duration,
    /// After a failed attempt to connect, calls fail at once for this long.
    pub backoff: Duration,
    /// The maximum number of concurrent inbound handshakes, counted separately for members'
    /// addresses and all others. At the limit, a new handshake evicts an old one.
    pub handshakes_max: usize,
    /// The maximum number of connections from non-members, such as joining nodes. At the limit, a
    /// new one evicts an old one.
    pub non_members_max: usize,
    /// The maximum lifetime of a connection from a non-member.
    pub non_member_lifetime: Duration,
}

/// The timeouts of a streamed upload.
#[derive(Clone, Copy, Debug)]
pub struct UploadTimeouts {
    /// The time allowed to read each chunk from the source, and to send each 64 KiB of it.
    pub chunk: Duration,
    /// The time allowed for the response after the last chunk is sent.
    pub response: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            frame_bytes_max: 16 << 20,
            calls_max: 256,
            connect_timeout: Duration::from_secs(1),
            handshake_timeout: Duration::from_secs(3),
            ping_interval: Duration::from_secs(1),
            idle_timeout: Duration::from_secs(4),
            upload_idle_timeout: Duration::from_secs(30),
            drain_timeout: Duration::from_secs(2),
            backoff: Duration::from_millis(20),
            handshakes_max: 128,
            non_members_max: 16,
            non_member_lifetime: Duration::from_secs(10),
        }
    }
}

impl Options {
    pub(crate) fn check(&self) -> Result<(), SetupError> {
        // Keep the payload size limit well within a frame's 32-bit length field, which also counts
        // nine header bytes.
        if !(64..=1 << 30).contains(&self.frame_bytes_max) {
            return Err(SetupError::Options("frame_bytes_max must be 64 bytes to 1 GiB"));
        }
        if !(1..=1 << 20).contains(&self.calls_max) {
            return Err(SetupError::Options("calls_max must be 1 to 1,048,576"));
        }
        if self.handshakes_max == 0 || self.ping_interval.is_zero() {
            return Err(SetupError::Options("handshakes_max and ping_interval must not be zero"));
        }
        if self.idle_timeout <= self.ping_interval {
            return Err(SetupError::Options("the idle timeout must be longer than ping_interval"));
        }
        Ok(())
    }
}
