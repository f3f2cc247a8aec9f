//! Commits the changes that the cluster makes by itself, which have no caller and no permit.

use std::sync::Arc;

use model::{
    ACCESS_FORMAT, AUDIT_FORMAT, BeginAccess, BeginAudit, Change, Command, FORMAT_OLDEST,
    Principal, Receipt, ReceiptOf, Reject, view,
};
use model_types::{Minting, Time};
use tokio::time::Instant;
use tracing::{debug, info};

use crate::audit::committer::{AuditCommitter, NOT_LEADER};
use crate::authn::first_token::FirstTokenWatcher;
use crate::{AuditLogOptions, ClockUpdate, Error, LocalState, LogTime, SystemChange};

/// Commits maintenance changes in the name of the cluster. It accepts only a [`SystemChange`].
#[derive(Clone)]
pub struct SystemChanges {
    pub(super) local: LocalState,
    pub(super) committer: Arc<AuditCommitter>,
    pub(super) first_token: Arc<FirstTokenWatcher>,
}

impl SystemChanges {
    /// Returns whether there is an audit log, after starting it if the state format supports one.
    /// This way no request goes unrecorded once the format has been upgraded.
    pub async fn ensure_audit_log(&self, deadline: Instant) -> Result<bool, Error> {
        if self.local.is_audited() {
            return Ok(true);
        }
        let Some(AuditLogOptions { name, segment_level }) = self.local.node().audit.clone() else {
            return Ok(false);
        };
        if self.local.state_format()? < AUDIT_FORMAT {
            return Ok(false);
        }
        self.commit_prerequisite(BeginAudit { name, segment_level }, deadline).await.map(|()| true)
    }

    /// Enables role bindings and namespaces in a cluster that was upgraded to a state format that has
    /// them. Such a cluster predates the `minting` setting, so it gets the value `open`.
    pub async fn ensure_access_control(&self, deadline: Instant) -> Result<(), Error> {
        let local = &self.local;
        if local.has_access_control() || !local.is_leader() || local.state_format()? < ACCESS_FORMAT
        {
            return Ok(());
        }
        self.ensure_audit_log(deadline).await?;
        self.commit_prerequisite(BeginAccess { minting: Minting::Open }, deadline).await
    }

    /// Commits a system change that a caller's request has to wait for.
    async fn commit_prerequisite<C: SystemChange>(
        &self,
        change: C,
        deadline: Instant,
    ) -> Result<C::Receipt, Error> {
        match Box::pin(self.commit(change, deadline)).await {
            // The caller's own request has not been proposed yet, so it is safe to retry.
            Err(Error::OutcomeUnknown) => Err(NOT_LEADER),
            result => result,
        }
    }

    /// The channel through which proposers ask the cluster service to advance the replicated clock.
    pub fn log_time(&self) -> &LogTime {
        &self.committer.log_time
    }

    /// Loads the recent cryptographic operations from the audit files, unless they are already loaded.
    pub async fn load_recent_operations(&self) {
        if !self.local.knows_recent_operations() {
            let (recent, files) =
                (Arc::clone(&self.committer.recent), self.local.replica().audit());
            drop(tokio::task::spawn_blocking(move || recent.load(&files)).await);
        }
    }

    /// Waits until a caller uses the initial token of an auto-bootstrapped cluster.
    pub async fn first_token_used(&self) {
        self.first_token.used().await;
    }

    /// Like [`Self::propose`], but turns a rejection by the state machine into an error.
    pub async fn commit<C: SystemChange>(
        &self,
        change: C,
        deadline: Instant,
    ) -> Result<C::Receipt, Error> {
        Ok(self.propose(change, deadline).await??)
    }

    /// Proposes a system change. If the replicated clock is too far behind to accept the change,
    /// advances the clock and proposes the change again.
    pub async fn propose<C: SystemChange>(
        &self,
        change: C,
        deadline: Instant,
    ) -> Result<Result<C::Receipt, Reject>, Error> {
        let (mut at, mut has_synced) = (self.local.now(), false);
        loop {
            match self.propose_at(at, change.clone(), deadline).await? {
                Err(Reject::ClockAhead { log }) => {
                    at = self.corrected_time(log, &mut has_synced, deadline).await?;
                }
                result => return Ok(result),
            }
        }
    }

    /// Proposes a system change once, even if the replicated clock is too far behind to accept it.
    pub async fn propose_once<C: SystemChange>(
        &self,
        change: C,
        deadline: Instant,
    ) -> Result<Result<C::Receipt, Reject>, Error> {
        self.propose_at(self.local.now(), change, deadline).await
    }

    async fn propose_at<C: SystemChange>(
        &self,
        at: Time,
        change: C,
        deadline: Instant,
    ) -> Result<Result<C::Receipt, Reject>, Error> {
        let change = change.into();
        if let Err(reject) = self.check_format(&change)? {
            return Ok(Err(reject));
        }
        let (operation, by) = (self.local.environment().new_operation_id()?, Principal::Cluster);
        let (change_name, subject) = (change.name(), change.subject());
        let is_routine = change.is_routine();
        let command =
            Command { at, operation, by: by.clone(), idempotency: None, change, attribution: None };
        let committed = self.local.replica().propose(command, deadline).await?;
        match committed.outcome {
            Ok(response) => {
                let index = committed.index;
                if is_routine {
                    debug!(change = change_name, %by, %operation, index, "changed");
                } else {
                    info!(change = change_name, subject, %by, %operation, index, leaf = committed.leaf, "changed");
                }
                Ok(Ok(typed_receipt(response.receipt)?))
            }
            Err(reject) => Ok(Err(reject)),
        }
    }

    /// The new timestamp for a command that was rejected as too far ahead of the replicated clock.
    /// If that happens again after a majority's clocks were polled, this node's clock is wrong, and
    /// the replicated time is used.
    pub(super) async fn corrected_time(
        &self,
        log: Time,
        has_synced: &mut bool,
        deadline: Instant,
    ) -> Result<Time, Error> {
        if std::mem::replace(has_synced, true) {
            return Ok(log);
        }
        Ok(match self.log_time().request_update(deadline).await? {
            ClockUpdate::Current => self.local.now(),
            ClockUpdate::Behind => log,
        })
    }

    /// Rejects a change that needs a newer state format than all members support.
    pub(super) fn check_format(&self, change: &Change) -> Result<Result<(), Reject>, Error> {
        if change.format() == FORMAT_OLDEST {
            return Ok(Ok(()));
        }
        let cluster = self.local.read(|view| view::cluster(view))?;
        Ok(cluster.map_or(Ok(()), |cluster| change.check_format(cluster.format)))
    }
}

pub(super) fn typed_receipt<T: ReceiptOf>(receipt: Receipt) -> Result<T, Error> {
    T::read(receipt).map_err(|other| {
        Error::Internal(format!("the receipt belongs to another kind of change: {other:?}"))
    })
}
