//! Stops credential guessing before it reaches the leader, without blocking valid callers.

use std::net::IpAddr;

use pipeline::Credential;
use tokio::time::Instant;

use crate::dispatch::Dispatcher;
use crate::error::GatewayError;
use crate::node::Node;

impl<N: Node> Dispatcher<N> {
    /// If the address `source` has too many failed logins, checks its credential on this node, so
    /// that wrong guesses are not forwarded to the leader. Syncs with the leader before rejecting a
    /// credential, because it may have just been created.
    pub(crate) async fn screen(
        &self,
        source: Option<IpAddr>,
        credential: impl FnOnce() -> Credential,
        deadline: Instant,
    ) -> Result<(), GatewayError> {
        if !self.failures.is_throttled(source, Instant::now) {
            return Ok(());
        }
        let arrived_at = Instant::now();
        let credential = credential();
        if self.node().knows_from(&credential, source) {
            return Ok(());
        }
        // If catching up fails, use the local state anyway: without a leader, no new credentials
        // are issued.
        Box::pin(self.catch_up(arrived_at, deadline)).await?;
        if self.node().knows_from(&credential, source) {
            Ok(())
        } else {
            Err(GatewayError::TooManyFailures)
        }
    }

    /// Counts a failed login from `source`. Fails with `TooManyFailures` if the address is over its
    /// limit, in which case the client should get that error instead of "unauthenticated".
    pub(crate) fn count_failed_login(&self, source: Option<IpAddr>) -> Result<(), GatewayError> {
        if self.failures.take(source, Instant::now()) {
            Ok(())
        } else {
            Err(GatewayError::TooManyFailures)
        }
    }
}
