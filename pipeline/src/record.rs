//! Every answer to a known caller is accounted for in the audit log.
//!
//! Uses and changes get their leaves on their way through the log. This is for the rest: reads, dry runs,
//! and what was refused before anything was proposed.

use std::sync::Arc;

use model::{Basis, Intent, Use, view};
use serde::{Deserialize, Serialize};

use crate::batch::Record;
use crate::release::NOT_LEADER;
use crate::{BeKnown, Caller, Counts, Error, Invocation, Lane};

const FORBIDDEN: &str = "forbidden";

/// What a request is to the audit log.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Nature {
    Read,
    Use,
    Change,
}

/// What the node that received a request makes of it, without the leader's services.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub enum Ending {
    /// It serves the request, or has, if the caller has the right.
    Served,
    Refused(Error),
}

impl Lane {
    /// Records an answer that has no leaf yet. An error takes the place of the answer.
    pub async fn account(
        &self,
        invocation: &Invocation,
        nature: Nature,
        refusal: Option<&Error>,
    ) -> Result<(), Error> {
        let Some(reason) = refusal.map_or(Some(""), Error::reason) else { return Ok(()) };
        if invocation.trace.leaf().is_some()
            || invocation.trace.lock().is_counted
            || !self.is_audited()
        {
            return Ok(());
        }
        // Boxed, because uses and changes never come here.
        Box::pin(self.account_for(invocation, nature, refusal, reason)).await
    }

    async fn account_for(
        &self,
        invocation: &Invocation,
        nature: Nature,
        refusal: Option<&Error>,
        reason: &'static str,
    ) -> Result<(), Error> {
        let (caller, basis) = match traced(invocation) {
            Some(known) => known,
            None => self.identify_now(invocation).await?,
        };
        let is_denial = refusal.is_some_and(Error::denies);
        let count = |reason| {
            self.counts().caller(caller.principal.clone(), invocation.action, reason, self.now());
        };
        let intent = match (nature, reason) {
            _ if invocation.dry_run => Intent::Note(reason.into()),
            _ if is_denial && self.counts_denial(invocation, &caller) => return Ok(()),
            _ if is_denial => Intent::Deny(reason.into()),
            (Nature::Read, _) => Intent::Note(reason.into()),
            (Nature::Use | Nature::Change, "") => Intent::Confirm,
            (Nature::Use, _) => Intent::Fail(reason.into()),
            (Nature::Change, _) => Intent::Reject(reason.into()),
        };
        let is_note = matches!(intent, Intent::Note(_));
        let counts_reads = || {
            self.replica().read(|view| view::audit_settings(view)).is_ok_and(|it| it.counts_reads)
        };
        if invocation.stale || (is_note && counts_reads()) {
            count(if is_denial { reason } else { Counts::READ });
            return Ok(());
        }
        // It was decided behind a barrier, so there is nothing to compare.
        let basis = Basis { anchors: Vec::new(), ..basis };
        let record = record(invocation, &caller, basis, intent);
        let recorded = match self.replica().read_leading(|_| ()) {
            _ if matches!(refusal, Some(Error::AuditDegraded(_))) => Err(Error::StorageFull),
            None => Err(NOT_LEADER),
            Some((term, ())) if is_note => self.releasing().note(term, record),
            Some((term, ())) => {
                let committed = self.releasing().commit(term, record, invocation.deadline).await;
                committed.map(|(_, leaf)| invocation.trace.set_leaf(Some(leaf)))
            }
        };
        match recorded {
            Ok(()) => {}
            // Nothing was done, so the next leader can be asked.
            Err(error) if error.reason().is_none() && !is_note && refusal.is_some() => {
                return Err(if nature == Nature::Use { error } else { NOT_LEADER });
            }
            // It was done. The edge has the next leader record it.
            Err(error) if error.reason().is_none() && !is_note => {}
            Err(_) => count(if reason.is_empty() { "unrecorded" } else { reason }),
        }
        Ok(())
    }

    /// Records a request that another node answers. Returns an index that holds all that was acknowledged
    /// before.
    pub async fn record(
        &self,
        invocation: &Invocation,
        nature: Nature,
        ending: &Ending,
    ) -> Result<u64, Error> {
        self.identify_now(invocation).await?;
        self.has_log(invocation.deadline).await?;
        let index = self.replica().status().applied_index;
        match ending {
            Ending::Refused(refusal) => {
                self.account(invocation, nature, Some(refusal)).await?;
            }
            Ending::Served => {
                let allowed = self.replica().read(|view| {
                    self.decide_with::<BeKnown, ()>(view, invocation, |it| {
                        it.admit(&[], |_| Ok(()))
                    })
                });
                let allowed = allowed.map(drop);
                self.account(invocation, nature, allowed.as_ref().err()).await?;
                allowed?;
                // A full disk must not stand in the way of a backup: it is counted.
                let is_owed = nature != Nature::Read
                    && self.is_audited()
                    && self.replica().has_room_for_uses();
                if is_owed && invocation.trace.leaf().is_none() {
                    return Err(Error::OutcomeUnknown);
                }
            }
        }
        Ok(index)
    }

    async fn identify_now(&self, invocation: &Invocation) -> Result<(Arc<Caller>, Basis), Error> {
        self.look_as_known(invocation, |_| Ok(())).await?;
        traced(invocation).ok_or(Error::Unauthenticated)
    }

    /// Counts a denial, if its caller has too many for a leaf each.
    pub(crate) fn counts_denial(&self, invocation: &Invocation, caller: &Caller) -> bool {
        let is_counted = !self.counts().denial_has_leaf(&caller.principal, self.now());
        if is_counted {
            self.counts().caller(
                caller.principal.clone(),
                invocation.action,
                FORBIDDEN,
                self.now(),
            );
        }
        invocation.trace.lock().is_counted = is_counted;
        is_counted
    }
}

fn traced(invocation: &Invocation) -> Option<(Arc<Caller>, Basis)> {
    let traced = invocation.trace.lock();
    traced.caller.clone().zip(traced.basis.clone())
}

pub(crate) fn record(
    invocation: &Invocation,
    caller: &Caller,
    basis: Basis,
    intent: Intent,
) -> Record {
    let (operation, attribution) =
        (invocation.operation, invocation.attribution(caller.recorded()));
    let (decided_at, versions, aad, again) = Default::default();
    let one = Use { operation, attribution, basis: 0, decided_at, intent, versions, aad, again };
    Record { basis, one }
}
