//! Stops credential guessing before it reaches the leader, without blocking valid callers.

use std::net::IpAddr;

use pipeline::{Credential, Error};
use tokio::time::Instant;

use crate::dispatch::Dispatcher;
use crate::error::GatewayError;
use crate::metadata::RequestMetadata;
use crate::node::{CatchUp, Node};

impl<N: Node> Dispatcher<N> {
    /// If `source` has too many failed logins, accepts only credentials that the local state knows.
    /// Catches up with the leader before rejecting, because the credential may be new.
    pub(crate) async fn screen(
        &self,
        source: Option<IpAddr>,
        credential: impl FnOnce() -> Credential,
        deadline: Instant,
    ) -> Result<(), GatewayError> {
        if !self.failures.is_throttled(source, Instant::now) {
            return Ok(());
        }
        let (arrived_at, credential) = (Instant::now(), credential());
        if self.node().knows_from(&credential, source) {
            return Ok(());
        }
        Box::pin(self.catch_up(arrived_at, deadline)).await?;
        if self.node().knows_from(&credential, source) {
            Ok(())
        } else {
            Err(GatewayError::TooManyFailures)
        }
    }

    /// Counts a rejected credential. If this fails, return its error instead of "unauthenticated".
    pub(crate) fn count_failed_login(&self, source: Option<IpAddr>) -> Result<(), GatewayError> {
        if self.failures.take(source, Instant::now()) {
            Ok(())
        } else {
            Err(GatewayError::TooManyFailures)
        }
    }

    /// Brings the local state up to date as of `since`. Concurrent callers share one round trip,
    /// which bounds the load that a flood puts on the leader.
    pub(crate) async fn catch_up(
        &self,
        since: Instant,
        deadline: Instant,
    ) -> Result<(), GatewayError> {
        let last = tokio::time::timeout_at(deadline, self.failures.caught_up.lock()).await;
        let mut last = last.map_err(|_| crate::dispatch::retry::NO_LEADER)?;
        if last.is_none_or(|started_at| started_at < since) {
            let started_at = Instant::now();
            let request = RequestMetadata::internal(
                self.node().environment().new_operation_id().map_err(Error::from)?,
                deadline,
            );
            match self.send(&request, &CatchUp {}).await {
                Ok(index) => self.node().wait_applied(index, deadline).await?,
                // Fall back to the local state. Either there is no leader, so no new credentials
                // are being issued, or the leader is too old to support this request.
                Err(error) => tracing::debug!(?error, "this node could not catch up"),
            }
            *last = Some(started_at);
        }
        Ok(())
    }
}
