//! Stops credential guessing before it reaches the leader, without blocking valid callers.

use std::net::IpAddr;

use pipeline::{Credential, Error};
use tokio::time::Instant;

use crate::dispatch::Dispatcher;
use crate::error::GatewayError;
use crate::metadata::RequestMetadata;
use crate::node::{CatchUp, Node};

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

    /// Counts a failed login from `source`. Fails with `TooManyFailures` if the address is over its
    /// limit, in which case the client should get that error instead of "unauthenticated".
    pub(crate) fn count_failed_login(&self, source: Option<IpAddr>) -> Result<(), GatewayError> {
        if self.failures.take(source, Instant::now()) {
            Ok(())
        } else {
            Err(GatewayError::TooManyFailures)
        }
    }

    /// Waits until this node has applied the changes that the leader acknowledged before `since`.
    /// Returns false if the leader could not be asked. Concurrent callers share one
    /// request to the leader, so that a flood of credential guesses cannot overload it.
    pub(crate) async fn catch_up(
        &self,
        since: Instant,
        deadline: Instant,
    ) -> Result<bool, GatewayError> {
        let last = tokio::time::timeout_at(deadline, self.failures.caught_up.lock()).await;
        let mut last = last.map_err(|_| crate::dispatch::retry::NO_LEADER)?;
        if last.is_none_or(|(started_at, _)| started_at < since) {
            let started_at = Instant::now();
            let request = RequestMetadata::internal(
                self.node().environment().new_operation_id().map_err(Error::from)?,
                deadline,
            );
            let index = self.send(&request, &CatchUp {}).await;
            match &index {
                Ok(index) => self.node().wait_applied(*index, deadline).await?,
                // Syncing with the leader failed, so continue with this node's possibly stale
                // state. Either there is no leader, in which case no new credentials are being
                // issued, or the leader's release does not support the sync request.
                Err(error) => tracing::debug!(?error, "this node could not catch up"),
            }
            *last = Some((started_at, index.is_ok()));
        }
        Ok(last.is_some_and(|(_, has_synced)| has_synced))
    }
}
