//! Commits a caller's change in exchange for its permit.

use model::{
    AccessChange, Answer, Asks, Attribution, Basis, Change, Command, IssueToken, Receipt,
    ReceiptOf, Reject, RenewToken, RevokeToken,
};
use model_types::Revision;
use tracing::info;

use crate::handles::system::typed_receipt;
use crate::{
    Caller, CallerRequests, ChangeAccess, Changed, Error, Invocation, Permit, Permits, Sight,
};

/// A change that needs no permission, because it grants nothing that the caller does not already
/// have: logging in, creating a child token, or renewing or revoking the caller's own tokens.
pub trait SelfServiceChange:
    Asks<Group = AccessChange, Receipt: ReceiptOf> + Into<Change> + sealed::Sealed
{
}

mod sealed {
    pub trait Sealed {}
}

macro_rules! self_service {
    ($($change:ident),+) => {$(
        impl sealed::Sealed for $change {}
        impl SelfServiceChange for $change {}
    )+};
}

self_service!(IssueToken, RenewToken, RevokeToken);

impl CallerRequests {
    /// Proposes a caller's change, which must be within the scope of the permit. A rejection by the
    /// state machine is returned as `Ok(Err(..))`, so that the service can request a retry.
    pub async fn propose<V, C>(
        &self,
        invocation: &mut Invocation,
        permit: Permit<V>,
        change: C,
    ) -> Result<Result<Changed<C::Receipt>, Reject>, Error>
    where
        V: Permits<C::Group>,
        C: Asks<Receipt: ReceiptOf> + Into<Change>,
    {
        let Permit { caller, scope, basis, term, .. } = permit;
        let (by, change): (_, Change) = (caller.principal.clone(), change.into());
        if change.scope().is_some_and(|changed| !scope.contains(&changed)) {
            return Err(Error::Internal("the change is outside the scope of its permit".into()));
        }
        let (what, subject) = (change.name(), change.subject());
        let command = Command {
            at: self.local.now(),
            operation: invocation.operation,
            by: by.clone(),
            idempotency: invocation.idempotency(self.local.lineage()),
            change,
            attribution: None,
        };
        match self.submit(invocation, (&caller, basis, term), command).await? {
            Ok(Changed { value, revision, replayed, index }) => {
                let leaf = invocation.progress.leaf;
                let (request_id, operation) = (&*invocation.request_id, invocation.operation);
                info!(change = what, subject, %by, request_id, %operation, index, leaf, replayed, "changed");
                Ok(Ok(Changed { value: typed_receipt(value)?, revision, replayed, index }))
            }
            Err(reject) => Ok(Err(reject)),
        }
    }

    /// Like [`Self::propose`], but turns a rejection by the state machine into an error.
    pub async fn commit<V, C>(
        &self,
        invocation: &mut Invocation,
        permit: Permit<V>,
        change: C,
    ) -> Result<Changed<C::Receipt>, Error>
    where
        V: Permits<C::Group>,
        C: Asks<Receipt: ReceiptOf> + Into<Change>,
    {
        Ok(self.propose(invocation, permit, change).await??)
    }

    /// Commits the change that `build` returns. `build` must check that the change concerns only the
    /// caller's own tokens. The permit never leaves this function, so it cannot be used for anything else.
    pub async fn commit_self_service<C: SelfServiceChange>(
        &self,
        invocation: &mut Invocation,
        build: impl FnOnce(&Sight<'_>) -> Result<C, Error>,
    ) -> Result<Changed<C::Receipt>, Error> {
        self.local.barrier().await?;
        let (permit, change): (Permit<ChangeAccess>, C) =
            self.local.read(|view| self.decide_with(view, invocation, |sight, _| build(sight)))?;
        self.commit(invocation, permit, change).await
    }

    /// Adds the audit details to the command and appends it to the Raft log. If its timestamp is too
    /// far ahead of the replicated clock, the same command is proposed again with a new timestamp.
    async fn submit(
        &self,
        invocation: &mut Invocation,
        (caller, basis, term): (&Caller, Option<Box<Basis>>, Option<u64>),
        mut command: Command,
    ) -> Result<Result<Changed<Receipt>, Reject>, Error> {
        if self.system.ensure_audit_log(invocation.deadline).await? {
            let key = invocation
                .idempotency
                .as_ref()
                .map(|it| ("idempotency_key".to_owned(), it.key.as_str()));
            let texts = command.change.sensitive().into_iter().chain(key);
            let tags =
                texts.map(|(name, text)| (name, self.shared.tags.of(text.as_bytes()).to_string()));
            let attribution = invocation.attribution(tags.chain(caller.recorded()).collect());
            command.attribution = Some(Box::new(Attribution { basis, ..attribution }));
        }
        let mut has_synced = false;
        loop {
            if invocation.dry_run {
                return self.dry_run(&command);
            }
            if let Err(reject) = self.system.fits_format(&command.change)? {
                return Ok(Err(reject));
            }
            let (replica, proposal) = (self.local.replica(), command.clone());
            let committed = match term {
                Some(term) => replica.propose_in_term(term, proposal, invocation.deadline).await?,
                None => replica.propose(proposal, invocation.deadline).await?,
            };
            invocation.progress.leaf = committed.leaf;
            match committed.outcome {
                Ok(Answer { receipt, replayed }) => {
                    let revision = revision(&receipt);
                    let index = committed.index;
                    return Ok(Ok(Changed { value: receipt, revision, replayed, index }));
                }
                Err(Reject::ClockAhead { log }) => {
                    command.at = self
                        .system
                        .corrected_time(log, &mut has_synced, invocation.deadline)
                        .await?;
                }
                Err(reject) => return Ok(Err(reject)),
            }
        }
    }

    /// Applies the command without storing the result. Success is reported as [`Error::DryRun`].
    fn dry_run(&self, command: &Command) -> Result<Result<Changed<Receipt>, Reject>, Error> {
        let outcome = self.local.read(|view| {
            let (_, outcome) = model::apply(view, (0, view.index() + 1), command)?;
            Ok::<_, model::Broken>(outcome)
        })?;
        match outcome {
            // The replicated clock lags on an idle cluster. A real change would advance it.
            Ok(_) | Err(Reject::ClockAhead { .. }) => Err(Error::DryRun),
            Err(reject) => Ok(Err(reject)),
        }
    }
}

fn revision(receipt: &Receipt) -> Option<Revision> {
    match receipt {
        Receipt::Key(key) => Some(key.revision),
        Receipt::Version { version, .. } => Some(version.revision),
        Receipt::Settings(_, revision) | Receipt::KekPolicy(_, _, revision) => Some(*revision),
        Receipt::Binding(it) => Some(it.revision),
        Receipt::Machine(it) => Some(it.revision),
        Receipt::Namespace(it) => Some(it.revision),
        Receipt::Put(it) => Some(it.revision),
        Receipt::Done
        | Receipt::Secret(_)
        | Receipt::Verdicts(_)
        | Receipt::Sink(_)
        | Receipt::Token(_)
        | Receipt::JoinToken(_)
        | Receipt::Join(_)
        | Receipt::Member(_)
        | Receipt::Epoch(_)
        | Receipt::Rewrapped(_)
        | Receipt::Kit(_) => None,
    }
}
