//! Keeps those who guess credentials away from the leader, and nobody else.

use std::net::IpAddr;

use pipeline::{Credential, Error};
use tokio::time::Instant;

use crate::dispatch::Dispatcher;
use crate::error::GatewayError;
use crate::metadata::RequestMetadata;
use crate::node::{CatchUp, Node};

impl<N: Node> Dispatcher<N> {
    /// Before a request is taken anywhere. From an address with too many failures it lets pass what this node's
    /// own state knows, once that is current.
    pub(crate) async fn screen(
        &self,
        source: Option<IpAddr>,
        credential: impl FnOnce() -> Credential,
        deadline: Instant,
    ) -> Result<(), GatewayError> {
        if !self.failures.is_throttled(source, Instant::now) {
            return Ok(());
        }
        let (came, credential) = (Instant::now(), credential());
        if self.node().knows_from(&credential, source) {
            return Ok(());
        }
        Box::pin(self.catch_up(came, deadline)).await?;
        if self.node().knows_from(&credential, source) {
            Ok(())
        } else {
            Err(GatewayError::TooManyFailures)
        }
    }

    /// After a credential was refused. An error takes the place of that answer.
    pub(crate) fn count_failed_login(&self, source: Option<IpAddr>) -> Result<(), GatewayError> {
        if self.failures.take(source, Instant::now()) {
            Ok(())
        } else {
            Err(GatewayError::TooManyFailures)
        }
    }

    /// One at a time, however many wait: that is all that a flood costs the leader.
    pub(crate) async fn catch_up(
        &self,
        since: Instant,
        deadline: Instant,
    ) -> Result<(), GatewayError> {
        let last = tokio::time::timeout_at(deadline, self.failures.caught_up.lock()).await;
        let mut last = last.map_err(|_| crate::dispatch::retry::NO_LEADER)?;
        if last.is_none_or(|began| began < since) {
            let began = Instant::now();
            let request = RequestMetadata::internal(
                self.node().seams().operation().map_err(Error::from)?,
                deadline,
            );
            match self.send(&request, &CatchUp {}).await {
                Ok(index) => self.node().applied(index, deadline).await?,
                // Without a leader nothing new is acknowledged, and one of an older release has no such question.
                Err(error) => tracing::debug!(?error, "this node could not catch up"),
            }
            *last = Some(began);
        }
        Ok(())
    }
}
