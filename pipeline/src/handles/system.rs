//! Commits the state changes that the cluster initiates itself, such as KEK rotation steps. They
//! are attributed to the cluster and need no `Permit` (proof of a caller's authorization).

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{
    Attribution, Change, Command, FORMAT_OLDEST, Principal, Receipt, ReceiptOf, Reject, view,
};
use model_types::{Action, Time};
use tokio::time::Instant;
use tracing::{debug, info};

use crate::audit::committer::AuditCommitter;
use crate::authn::first_token::FirstTokenWatcher;
use crate::{ClockUpdate, Error, LocalState, LogTime, SystemChange};

/// Commits maintenance changes in the name of the cluster. It accepts only a [`SystemChange`].
#[derive(Clone)]
pub struct SystemChanges {
    pub(super) local: LocalState,
    pub(super) committer: Arc<AuditCommitter>,
    pub(super) first_token: Arc<FirstTokenWatcher>,
    /// Held in shared mode while a change that adds key material is proposed.
    pub(super) new_material: Arc<tokio::sync::RwLock<()>>,
}

impl SystemChanges {
    /// Returns the channel for asking the leader's background task to advance the state machine's
    /// clock.
    pub fn log_time(&self) -> &LogTime {
        &self.committer.log_time
    }

    /// Loads the recent cryptographic operations from the audit files, unless they are already loaded.
    pub async fn load_recent_operations(&self) {
        if !self.local.knows_recent_operations() {
            let recent = Arc::clone(&self.committer.recent);
            let files = self.local.replica().audit();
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
        typed_receipt(self.propose_attributed(change.into(), None, deadline).await??)
    }

    /// Commits a change that has no caller, because the operators' signatures authorize it. Its audit record
    /// has the name of `action`, and lists the signers and their reason.
    pub async fn commit_signed<C: SystemChange>(
        &self,
        change: C,
        action: Action,
        (signers, reason): (&BTreeSet<[u8; 32]>, Option<&str>),
        deadline: Instant,
    ) -> Result<C::Receipt, Error> {
        let mut details = self.signer_details(signers)?;
        details.extend(reason.map(|it| ("reason".into(), it.into())));
        let edge = self.local.node_id();
        let attribution = Attribution {
            action,
            attempt: 0,
            request_id: String::new(),
            edge,
            source: None,
            details,
            basis: None,
        };
        typed_receipt(self.propose_attributed(change.into(), Some(&attribution), deadline).await??)
    }

    pub(super) fn signer_details(
        &self,
        keys: &BTreeSet<[u8; 32]>,
    ) -> Result<Vec<(String, String)>, Error> {
        Ok(self.local.read(|view| view::signer_details(view, keys))?)
    }

    /// Proposes a change that the cluster initiated. If the state machine rejects its timestamp as
    /// too far ahead of the state machine's own clock, advances that clock and proposes the change
    /// again.
    pub async fn propose<C: SystemChange>(
        &self,
        change: C,
        deadline: Instant,
    ) -> Result<Result<C::Receipt, Reject>, Error> {
        typed_outcome(self.propose_attributed(change.into(), None, deadline).await?)
    }

    async fn propose_attributed(
        &self,
        change: Change,
        attribution: Option<&Attribution>,
        deadline: Instant,
    ) -> Result<Result<Receipt, Reject>, Error> {
        let mut at = self.local.now();
        let mut has_synced = false;
        loop {
            match self.propose_at(at, change.clone(), attribution, deadline).await? {
                Err(Reject::ClockAhead { log }) => {
                    at = self.corrected_time(log, &mut has_synced, deadline).await?;
                }
                result => return Ok(result),
            }
        }
    }

    /// Proposes a change that the cluster initiated. Unlike `propose`, does not retry if the state
    /// machine rejects the timestamp as too far ahead of its own clock.
    pub async fn propose_once<C: SystemChange>(
        &self,
        change: C,
        deadline: Instant,
    ) -> Result<Result<C::Receipt, Reject>, Error> {
        typed_outcome(self.propose_at(self.local.now(), change.into(), None, deadline).await?)
    }

    async fn propose_at(
        &self,
        at: Time,
        change: Change,
        attribution: Option<&Attribution>,
        deadline: Instant,
    ) -> Result<Result<Receipt, Reject>, Error> {
        if let Err(reject) = self.check_format(&change)? {
            return Ok(Err(reject));
        }
        let _admitted = self.admit_material(&change, deadline).await?;
        let operation = self.local.environment().new_operation_id()?;
        let by = Principal::Cluster;
        let change_name = change.name();
        let subject = change.subject(&|node| self.local.node_label(node));
        let is_routine = change.is_routine();
        let attribution = attribution.cloned().map(Box::new);
        let command =
            Command { at, operation, by: by.clone(), idempotency: None, change, attribution };
        let committed = self.local.replica().propose(command, deadline).await?;
        match committed.outcome {
            Ok(response) => {
                let index = committed.index;
                if is_routine {
                    debug!(change = change_name, %by, %operation, index, "changed");
                } else {
                    info!(change = change_name, subject, %by, %operation, index, leaf = committed.leaf, "changed");
                }
                Ok(Ok(response.receipt))
            }
            Err(reject) => Ok(Err(reject)),
        }
    }

    /// Returns the timestamp for retrying a command that was too far ahead of the state machine's
    /// clock. That clock is first synchronized with a majority of the members. If the command is
    /// rejected again, this node's clock must be wrong, and the state machine's time is used.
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

fn typed_outcome<T: ReceiptOf>(
    outcome: Result<Receipt, Reject>,
) -> Result<Result<T, Reject>, Error> {
    match outcome {
        Ok(receipt) => typed_receipt(receipt).map(Ok),
        Err(reject) => Ok(Err(reject)),
    }
}

pub(super) fn typed_receipt<T: ReceiptOf>(receipt: Receipt) -> Result<T, Error> {
    T::read(receipt).map_err(|other| {
        Error::Internal(format!("the receipt belongs to another kind of change: {other:?}"))
    })
}
