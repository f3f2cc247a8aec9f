//! From a change to its committed answer.

use model::{
    ACCESS_FORMAT, AUDIT_FORMAT, Answer, Asks, Attribution, Basis, BeginAccess, BeginAudit, Change,
    Command, FORMAT_OLDEST, Principal, Receipt, ReceiptOf, Reject, view,
};
use model_types::{Minting, Revision, Time};
use tokio::time::Instant;
use tracing::{debug, info};

use crate::{Caller, Changed, Error, Invocation, Kept, Lane, Permit, Permits};

/// How often a verb makes its change anew when the state moved under it.
pub const TRIES: usize = 4;

impl Lane {
    /// Proposes a caller's change, which its permit has to be for. Only rejections come back as
    /// [`Reject`] in `Ok(Err(..))`, for the verb to repeat what a race made stale.
    pub async fn propose<V, C>(
        &self,
        invocation: &Invocation,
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
            return Err(Error::Internal("a change is about something else than its permit".into()));
        }
        let (what, subject) = (change.name(), change.subject());
        let command = Command {
            at: self.now(),
            operation: invocation.operation,
            by: by.clone(),
            idempotency: invocation.idempotency(self.lineage()),
            change,
            attribution: None,
        };
        match self.tell(invocation, (&caller, basis, term), command).await? {
            Ok(Changed { value, revision, replayed, index }) => {
                let leaf = invocation.trace.leaf();
                let (request_id, operation) = (&*invocation.request_id, invocation.operation);
                info!(change = what, subject, %by, request_id, %operation, index, leaf, replayed, "changed");
                Ok(Ok(Changed { value: read(value)?, revision, replayed, index }))
            }
            Err(reject) => Ok(Err(reject)),
        }
    }

    /// Proposes and turns a rejection into the caller's answer.
    pub async fn commit<V, C>(
        &self,
        invocation: &Invocation,
        permit: Permit<V>,
        change: C,
    ) -> Result<Changed<C::Receipt>, Error>
    where
        V: Permits<C::Group>,
        C: Asks<Receipt: ReceiptOf> + Into<Change>,
    {
        Ok(self.propose(invocation, permit, change).await??)
    }

    async fn tell(
        &self,
        invocation: &Invocation,
        (caller, basis, term): (&Caller, Option<Box<Basis>>, Option<u64>),
        mut command: Command,
    ) -> Result<Result<Changed<Receipt>, Reject>, Error> {
        if self.has_log(invocation.deadline).await? {
            let key = invocation
                .idempotency
                .as_ref()
                .map(|it| ("idempotency_key".to_owned(), it.key.as_str()));
            let texts = command.change.sensitive().into_iter().chain(key);
            let tags = texts.map(|(name, text)| (name, self.tag(text.as_bytes()).to_string()));
            let attribution = invocation.attribution(tags.chain(caller.recorded()).collect());
            command.attribution = Some(Box::new(Attribution { basis, ..attribution }));
        }
        let mut asked = false;
        loop {
            if invocation.dry_run {
                return self.dry_run(&command);
            }
            if let Err(reject) = self.fits_format(&command.change)? {
                return Ok(Err(reject));
            }
            let (replica, told) = (self.replica(), command.clone());
            let committed = match term {
                Some(term) => replica.propose_in_term(term, told, invocation.deadline).await?,
                None => replica.propose(told, invocation.deadline).await?,
            };
            invocation.trace.set_leaf(committed.leaf);
            match committed.outcome {
                Ok(Answer { receipt, replayed }) => {
                    let revision = revision(&receipt);
                    let index = committed.index;
                    return Ok(Ok(Changed { value: receipt, revision, replayed, index }));
                }
                Err(Reject::ClockAhead { log }) => {
                    command.at = self.time_after(log, &mut asked, invocation.deadline).await?;
                }
                Err(reject) => return Ok(Err(reject)),
            }
        }
    }

    /// Whether there is an audit log. Begins it if the format in force has one: from the switch on, no
    /// request goes unrecorded.
    pub async fn has_log(&self, until: Instant) -> Result<bool, Error> {
        if self.is_audited() {
            return Ok(true);
        }
        let Some(crate::AuditShape { name, segment_level }) = self.node().audit.clone() else {
            return Ok(false);
        };
        if self
            .replica()
            .read(|view| view::cluster(view))?
            .is_none_or(|it| it.format < AUDIT_FORMAT)
        {
            return Ok(false);
        }
        match Box::pin(self.change_cluster(BeginAudit { name, segment_level }, until)).await {
            // Of the caller's own request nothing has happened.
            Err(Error::OutcomeUnknown) => Err(Error::NotLeader { leader: None }),
            begun => begun.map(|()| true),
        }
    }

    /// Begins bindings and namespaces where the format in force has them and the founding did not: such a cluster
    /// is older than the choice of `minting`.
    pub async fn begin_access(&self, until: Instant) -> Result<(), Error> {
        let format =
            || self.replica().read(|view| view::cluster(view)).map(|it| it.map(|it| it.format));
        if self.has_access() || !self.is_leader() || format()? < Some(ACCESS_FORMAT) {
            return Ok(());
        }
        self.has_log(until).await?;
        match Box::pin(self.change_cluster(BeginAccess { minting: Minting::Open }, until)).await {
            Err(Error::OutcomeUnknown) => Err(Error::NotLeader { leader: None }),
            begun => begun,
        }
    }

    /// When to propose again what was refused as far ahead of the log's time. If that is so after a
    /// majority's clocks were asked, the clock of this node is wrong.
    async fn time_after(&self, log: Time, asked: &mut bool, until: Instant) -> Result<Time, Error> {
        if std::mem::replace(asked, true) {
            return Ok(log);
        }
        Ok(match self.log_time().bring_up(until).await? {
            Kept::Up => self.now(),
            Kept::Behind => log,
        })
    }

    /// Proposes a change of the cluster's own.
    pub async fn propose_as_cluster<C>(
        &self,
        change: C,
        until: Instant,
    ) -> Result<Result<C::Receipt, Reject>, Error>
    where
        C: Asks<Receipt: ReceiptOf> + Into<Change>,
    {
        self.propose_at(self.now(), change, until).await
    }

    async fn propose_at<C>(
        &self,
        at: Time,
        change: C,
        until: Instant,
    ) -> Result<Result<C::Receipt, Reject>, Error>
    where
        C: Asks<Receipt: ReceiptOf> + Into<Change>,
    {
        let change = change.into();
        if let Err(reject) = self.fits_format(&change)? {
            return Ok(Err(reject));
        }
        let (operation, by) = (self.seams().operation()?, Principal::Cluster);
        let (what, subject) = (change.name(), change.subject());
        let is_routine = change.is_routine();
        let command =
            Command { at, operation, by: by.clone(), idempotency: None, change, attribution: None };
        let committed = self.replica().propose(command, until).await?;
        match committed.outcome {
            Ok(answer) => {
                let index = committed.index;
                if is_routine {
                    debug!(change = what, %by, %operation, index, "changed");
                } else {
                    info!(change = what, subject, %by, %operation, index, leaf = committed.leaf, "changed");
                }
                Ok(Ok(read(answer.receipt)?))
            }
            Err(reject) => Ok(Err(reject)),
        }
    }

    /// Like [`Lane::propose_as_cluster`], but if the log's time is far behind it is brought up first.
    pub async fn tell_cluster<C>(
        &self,
        change: C,
        until: Instant,
    ) -> Result<Result<C::Receipt, Reject>, Error>
    where
        C: Asks<Receipt: ReceiptOf> + Into<Change> + Clone,
    {
        let (mut at, mut asked) = (self.now(), false);
        loop {
            match self.propose_at(at, change.clone(), until).await? {
                Err(Reject::ClockAhead { log }) => {
                    at = self.time_after(log, &mut asked, until).await?;
                }
                done => return Ok(done),
            }
        }
    }

    /// Like [`Lane::tell_cluster`], for whom a rejection is an error.
    pub async fn change_cluster<C>(&self, change: C, until: Instant) -> Result<C::Receipt, Error>
    where
        C: Asks<Receipt: ReceiptOf> + Into<Change> + Clone,
    {
        Ok(self.tell_cluster(change, until).await??)
    }

    /// Whether every member's program knows the change.
    fn fits_format(&self, change: &Change) -> Result<Result<(), Reject>, Error> {
        if change.format() == FORMAT_OLDEST {
            return Ok(Ok(()));
        }
        let cluster = self.replica().read(|view| view::cluster(view))?;
        Ok(cluster.map_or(Ok(()), |cluster| change.fits_format(cluster.format)))
    }

    /// What the change would be answered, with the state left as it is.
    fn dry_run(&self, command: &Command) -> Result<Result<Changed<Receipt>, Reject>, Error> {
        let outcome = self.replica().read(|view| {
            let (_, outcome) = model::apply(view, (0, view.index() + 1), command)?;
            Ok::<_, model::Broken>(outcome)
        })?;
        match outcome {
            // The log's clock may lag behind ours while nothing happens; a real change moves it.
            Ok(_) | Err(Reject::ClockAhead { .. }) => Err(Error::DryRun),
            Err(reject) => Ok(Err(reject)),
        }
    }
}

fn read<T: ReceiptOf>(receipt: Receipt) -> Result<T, Error> {
    T::read(receipt)
        .map_err(|other| Error::Internal(format!("the receipt is of another change: {other:?}")))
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
