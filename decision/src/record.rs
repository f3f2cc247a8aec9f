//! Every answer to a known caller is accounted for in the audit log.
//!
//! Uses and changes get their leaves on their way through the log. This is for the rest: reads, dry runs,
//! and what was refused before anything was proposed.

use domain::{Basis, Intent, Use, view};
use serde::{Deserialize, Serialize};
use terms::KeyName;

use crate::batch::Record;
use crate::permit::authorize;
use crate::release::NOT_LEADER;
use crate::{Caller, Counts, Error, Invocation, Lane, duties};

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
        key: Option<&KeyName>,
        refusal: Option<&Error>,
    ) -> Result<(), Error> {
        let Some(reason) = refusal.map_or(Some(""), Error::reason) else { return Ok(()) };
        if invocation.trace.leaf().is_some()
            || invocation.trace.lock().is_counted
            || !self.is_audited()
        {
            return Ok(());
        }
        let known = invocation.trace.lock().caller.clone();
        let caller = match known {
            Some(caller) => caller,
            None => self.identify_now(invocation).await?,
        };
        let count = |reason| {
            self.counts().caller(caller.principal.clone(), invocation.action, reason, self.now());
        };
        let intent = match (nature, reason) {
            _ if invocation.dry_run => Intent::Note(reason.into()),
            (_, FORBIDDEN) if self.counts_denial(invocation, &caller) => return Ok(()),
            (_, FORBIDDEN) => Intent::Deny(reason.into()),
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
            count(if reason == FORBIDDEN { reason } else { Counts::READ });
            return Ok(());
        }
        let record = record(invocation, caller.clone(), key, intent);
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
        key: Option<&KeyName>,
        ending: &Ending,
    ) -> Result<u64, Error> {
        let caller = self.identify_now(invocation).await?;
        self.has_log(invocation.deadline).await?;
        let index = self.replica().status().applied_index;
        match ending {
            Ending::Refused(refusal) => {
                self.account(invocation, nature, key, Some(refusal)).await?;
            }
            Ending::Served => {
                let allowed = authorize(&caller, duties(invocation.action));
                self.account(invocation, nature, key, allowed.as_ref().err()).await?;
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

    async fn identify_now(&self, invocation: &Invocation) -> Result<Caller, Error> {
        if !invocation.stale {
            self.barrier().await?;
        }
        self.replica().read(|view| self.identify(view, invocation))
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

pub(crate) fn record(
    invocation: &Invocation,
    caller: Caller,
    key: Option<&KeyName>,
    intent: Intent,
) -> Record {
    let Caller { principal: by, roles, valid_until } = caller;
    let (key, namespace) = (key.cloned(), invocation.namespace.clone());
    let (operation, attribution) = (invocation.operation, invocation.attribution(Vec::new()));
    let (decided_at, versions, aad, again) = Default::default();
    Record {
        basis: Basis { key, by, roles, namespace, anchors: Vec::new(), valid_until },
        one: Use { operation, attribution, basis: 0, decided_at, intent, versions, aad, again },
    }
}
