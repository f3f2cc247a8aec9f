//! Pure functions that decide how a response is represented in the audit log.

use model::Intent;

use super::committer::NOT_LEADER;
use crate::{Counts, Error};

/// The kind of a request, as far as the audit log is concerned.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Nature {
    Read,
    /// A cryptographic operation, such as encrypt or sign.
    Use,
    Change,
}

/// The properties of a response that determine how it is audited.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ResponseSummary<'a> {
    pub(crate) kind: Nature,
    pub(crate) error: Option<&'a Error>,
    pub(crate) dry_run: bool,
    pub(crate) stale: bool,
}

#[derive(Debug, PartialEq)]
pub(crate) enum AuditPlan {
    /// Write an audit record with this outcome.
    Record(Intent),
    /// Write no audit record, and only increment the caller's counter for this reason.
    Count(&'static str),
}

/// What to do with a response whose audit record could not be written.
#[derive(Debug, PartialEq)]
pub(crate) enum AuditFallback {
    /// The request had no effect. Return this error so that the gateway retries at the next leader.
    Fail(Error),
    /// The request took effect. The gateway asks the next leader to record it.
    LeaveToGateway,
    /// Send the response anyway, and increment the caller's counter for this reason.
    Count(&'static str),
}

impl ResponseSummary<'_> {
    pub(crate) fn counts_toward_denial_limit(self) -> bool {
        self.is_denial() && !self.dry_run
    }

    /// Whether the response is sent without waiting for its audit record to be committed.
    pub(crate) fn is_recorded_in_background(self) -> bool {
        self.dry_run || (self.kind == Nature::Read && !self.is_denial())
    }

    /// Chooses between an audit record and a counter. `counts_reads` is the cluster setting that
    /// replaces the audit records of reads by totals.
    pub(crate) fn plan(self, counts_reads: bool) -> AuditPlan {
        let reason = self.reason().unwrap_or("");
        if self.stale || (counts_reads && self.is_recorded_in_background()) {
            return AuditPlan::Count(if self.is_denial() { reason } else { Counts::READ });
        }
        if matches!(self.error, Some(Error::AuditDegraded(_))) {
            return AuditPlan::Count(reason);
        }
        AuditPlan::Record(if self.is_recorded_in_background() {
            Intent::Note(reason.into())
        } else if self.is_denial() {
            Intent::Deny(reason.into())
        } else if self.error.is_none() {
            Intent::Confirm
        } else if self.kind == Nature::Use {
            Intent::Fail(reason.into())
        } else {
            Intent::Reject(reason.into())
        })
    }

    /// Decides how to continue after writing the audit record failed with `failure`.
    pub(crate) fn fallback(self, failure: Error) -> AuditFallback {
        let is_final = failure.reason().is_some();
        if is_final || self.is_recorded_in_background() {
            return AuditFallback::Count(self.reason().unwrap_or("unrecorded"));
        }
        match (self.error, self.kind) {
            (None, _) => AuditFallback::LeaveToGateway,
            (Some(_), Nature::Use) => AuditFallback::Fail(failure),
            (Some(_), Nature::Read | Nature::Change) => AuditFallback::Fail(NOT_LEADER),
        }
    }

    fn reason(self) -> Option<&'static str> {
        self.error.and_then(Error::reason)
    }

    fn is_denial(self) -> bool {
        self.error.is_some_and(Error::denies)
    }
}

#[cfg(test)]
mod tests {
    use super::Nature::{Change, Read, Use};
    use super::*;

    const DENIED: Option<&Error> = Some(&Error::Forbidden);
    const FAILED: Option<&Error> = Some(&Error::HsmUnavailable);

    fn response(kind: Nature, error: Option<&Error>) -> ResponseSummary<'_> {
        ResponseSummary { kind, error, dry_run: false, stale: false }
    }

    #[test]
    fn every_response_is_recorded_or_counted() {
        use AuditPlan::{Count, Record};
        let dry_run = |error| ResponseSummary { dry_run: true, ..response(Change, error) };
        let stale = |error| ResponseSummary { stale: true, ..response(Read, error) };
        let degraded = Error::AuditDegraded(String::new());
        for (response, counts_reads, expected) in [
            (response(Read, None), false, Record(Intent::Note(String::new()))),
            (response(Read, FAILED), false, Record(Intent::Note("hsm_unavailable".into()))),
            (response(Read, None), true, Count("counted")),
            (response(Read, FAILED), true, Count("counted")),
            (response(Read, DENIED), true, Record(Intent::Deny("forbidden".into()))),
            (response(Use, None), true, Record(Intent::Confirm)),
            (response(Use, FAILED), true, Record(Intent::Fail("hsm_unavailable".into()))),
            (response(Use, Some(&Error::Frozen)), false, Record(Intent::Deny("frozen".into()))),
            (response(Use, Some(&degraded)), false, Count("audit_degraded")),
            (response(Change, None), false, Record(Intent::Confirm)),
            (response(Change, FAILED), false, Record(Intent::Reject("hsm_unavailable".into()))),
            (dry_run(Some(&Error::DryRun)), false, Record(Intent::Note("dry_run".into()))),
            (dry_run(DENIED), false, Record(Intent::Note("forbidden".into()))),
            (dry_run(DENIED), true, Count("forbidden")),
            (stale(None), false, Count("counted")),
            (stale(DENIED), false, Count("forbidden")),
        ] {
            assert_eq!(response.plan(counts_reads), expected, "{response:?}, {counts_reads}");
        }
        assert!(stale(DENIED).counts_toward_denial_limit());
        assert!(!dry_run(DENIED).counts_toward_denial_limit());
    }

    #[test]
    fn an_unwritten_record_is_counted_or_left_to_the_next_leader() {
        use AuditFallback::{Count, Fail, LeaveToGateway};
        for (response, failure, expected) in [
            (response(Read, None), NOT_LEADER, Count("unrecorded")),
            (response(Read, FAILED), NOT_LEADER, Count("hsm_unavailable")),
            (response(Read, DENIED), Error::OutcomeUnknown, Fail(NOT_LEADER)),
            (response(Use, FAILED), Error::OutcomeUnknown, Fail(Error::OutcomeUnknown)),
            (response(Change, FAILED), Error::OutcomeUnknown, Fail(NOT_LEADER)),
            (response(Change, None), NOT_LEADER, LeaveToGateway),
            (response(Change, None), Error::StorageFull, Count("unrecorded")),
            (response(Change, DENIED), Error::StorageFull, Count("forbidden")),
        ] {
            assert_eq!(response.fallback(failure), expected, "{response:?}");
        }
    }
}
