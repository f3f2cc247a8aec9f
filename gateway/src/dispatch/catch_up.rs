//! Brings this node's state up to date before a check that is made without the leader.

use model::Reject;
use model_types::Action;
use pipeline::Error;
use telemetry::stages::{self, Stage};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};

use super::Dispatcher;
use super::retry::NO_LEADER;
use crate::error::GatewayError;
use crate::metadata::RequestMetadata;
use crate::node::{CatchUp, Node};

/// How an attempt to catch up with the leader ended.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum CatchUpOutcome {
    /// This node has applied every change that was acknowledged before the attempt.
    Current,
    NoLeader,
}

/// When the latest attempt to catch up started, and how it ended. Requests that arrived before that
/// time need no attempt of their own.
pub(super) type LastCatchUp = Mutex<Option<(Instant, CatchUpOutcome)>>;

impl<N: Node> Dispatcher<N> {
    /// Waits until this node has applied the changes that the leader acknowledged before `since`.
    /// Concurrent callers share one request to the leader, so that a flood of credential guesses
    /// cannot overload it.
    pub(crate) async fn catch_up(
        &self,
        since: Instant,
        deadline: Instant,
    ) -> Result<CatchUpOutcome, GatewayError> {
        let stage = stages::enter(Stage::LeaderWait);
        let mut last = timeout_at(deadline, self.last_catch_up.lock())
            .await
            .map_err(|_| self.timeout_error())?;
        drop(stage);
        if let Some((_, outcome)) = last.filter(|(started_at, _)| *started_at >= since) {
            return Ok(outcome);
        }
        let started_at = Instant::now();
        let operation = self.node().environment().new_operation_id().map_err(Error::from)?;
        let request = RequestMetadata::internal(operation, deadline);
        let outcome = match self.send_erased(&request, &CatchUp {}).await {
            Ok(index) => {
                match self.node().wait_applied(index.downcast(), deadline).await {
                    Err(Error::NotLeader { .. }) => return Err(self.timeout_error().into()),
                    applied => applied?,
                }
                CatchUpOutcome::Current
            }
            Err(too_slow @ GatewayError::Service(Error::RateLimited(_))) => return Err(too_slow),
            Err(error) => {
                tracing::debug!(?error, "this node could not catch up");
                CatchUpOutcome::NoLeader
            }
        };
        *last = Some((started_at, outcome));
        Ok(outcome)
    }

    /// Fails if this node's state is not migrated, even after it has caught up with the leader.
    pub(crate) async fn check_migrated(&self, deadline: Instant) -> Result<(), GatewayError> {
        if self.state_satisfies(|node| Ok(node.is_migrated()), deadline).await? {
            Ok(())
        } else {
            Err(GatewayError::NotMigrated)
        }
    }

    /// Returns the rejection for an action that needs a newer state format than the cluster has.
    pub(crate) async fn format_rejection(
        &self,
        action: Action,
        deadline: Instant,
    ) -> Result<Option<Error>, GatewayError> {
        let Some(needed) = action.required_format() else { return Ok(None) };
        if self.state_satisfies(|node| Ok(node.state_format()? >= needed), deadline).await? {
            return Ok(None);
        }
        let current = self.node().state_format()?;
        Ok(Some(Reject::NeedsFormat { needed, current }.into()))
    }

    /// Checks a condition on this node's state. Before it answers `false`, it catches up with the
    /// leader, because a node that has just joined has an old state. It fails if there is no leader.
    async fn state_satisfies(
        &self,
        condition: impl Fn(&N) -> Result<bool, Error>,
        deadline: Instant,
    ) -> Result<bool, GatewayError> {
        if condition(self.node())? {
            return Ok(true);
        }
        let outcome = Box::pin(self.catch_up(Instant::now(), deadline)).await?;
        match outcome {
            _ if condition(self.node())? => Ok(true),
            CatchUpOutcome::NoLeader => Err(NO_LEADER.into()),
            CatchUpOutcome::Current => Ok(false),
        }
    }
}
