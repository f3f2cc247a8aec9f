//! Pure functions that decide how a response is represented in the audit log.

use model::IntendedOutcome;

use super::committer::NOT_LEADER;
use crate::{Error, RequestCounters};

/// The kind of a request, as far as the audit log is concerned.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum AuditKind {
    Read,
    /// A cryptographic operation, such as encrypt or sign.
    Operation,
    Change,
}

/// The properties of a response that determine how it is audited.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ResponseSummary<'a> {
    pub(crate) kind: AuditKind,
    pub(crate) error: Option<&'a Error>,
    pub(crate) dry_run: bool,
    pub(crate) stale: bool,
}

#[derive(Debug, PartialEq)]
pub(crate) enum AuditPlan {
    /// Write an audit record with this outcome.
    Record(IntendedOutcome),
    /// Write no audit record for the request. Only add it to a per-caller total, which is labelled
    /// with this reason code.
    Count(&'static str),
}

/// What to do with a response whose audit record could not be written.
#[derive(Debug, PartialEq)]
pub(crate) enum AuditFallback {
    /// The request had no effect, so fail it with this error. The node that received the request
    /// then retries it at the next leader.
    Fail(Error),
    /// The request already took effect, but this node could not audit it. The node that received
    /// the request (the gateway) asks the next leader to write the audit record.
    LeaveToGateway,
    /// Send the response although its audit record could not be written. Add the request to a
    /// per-caller total, which is labelled with this reason code.
    Count(&'static str),
}

impl ResponseSummary<'_> {
    pub(crate) fn counts_toward_denial_limit(self) -> bool {
        self.is_denial() && !self.dry_run
    }

    /// Whether the response is sent without waiting for its audit record to be committed.
    pub(crate) fn is_recorded_in_background(self) -> bool {
        self.dry_run || (self.kind == AuditKind::Read && !self.is_denial())
    }

    /// Decides whether a request gets its own audit record or is only added to a total.
    /// `counts_reads` is the cluster setting that audits read requests only as totals.
    pub(crate) fn plan(self, counts_reads: bool) -> AuditPlan {
        let reason = self.reason().unwrap_or("");
        if self.stale || (counts_reads && self.is_recorded_in_background()) {
            return AuditPlan::Count(if self.is_denial() { reason } else { RequestCounters::READ });
        }
        if self.error.is_some_and(Error::is_overload)
            || matches!(self.error, Some(Error::AuditDegraded(_)))
        {
            return AuditPlan::Count(reason);
        }
        AuditPlan::Record(if self.is_recorded_in_background() {
            IntendedOutcome::Note(reason.into())
        } else if self.is_denial() {
            IntendedOutcome::Deny(reason.into())
        } else if self.error.is_none() {
            IntendedOutcome::Confirm
        } else if self.kind == AuditKind::Operation {
            IntendedOutcome::Fail(reason.into())
        } else {
            IntendedOutcome::Reject(reason.into())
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
            (Some(_), AuditKind::Operation) => AuditFallback::Fail(failure),
            (Some(_), AuditKind::Read | AuditKind::Change) => AuditFallback::Fail(NOT_LEADER),
        }
    }

    fn reason(self) -> Option<&'static str> {
        self.error.and_then(Error::reason)
    }

    fn is_denial(self) -> bool {
        self.error.is_some_and(Error::is_denial)
    }
}

#[cfg(test)]
mod tests {
    use super::AuditKind::{Change, Operation, Read};
    use super::*;

    const DENIED: Option<&Error> = Some(&Error::Forbidden);
    const FAILED: Option<&Error> = Some(&Error::HsmUnavailable);

    fn response(kind: AuditKind, error: Option<&Error>) -> ResponseSummary<'_> {
        ResponseSummary { kind, error, dry_run: false, stale: false }
    }

    #[test]
    fn every_response_is_recorded_or_counted() {
        use AuditPlan::{Count, Record};
        let dry_run = |error| ResponseSummary { dry_run: true, ..response(Change, error) };
        let stale = |error| ResponseSummary { stale: true, ..response(Read, error) };
        let degraded = Error::AuditDegraded(String::new());
        for (response, counts_reads, expected) in [
            (response(Read, None), false, Record(IntendedOutcome::Note(String::new()))),
            (
                response(Read, FAILED),
                false,
                Record(IntendedOutcome::Note("hsm_unavailable".into())),
            ),
            (response(Read, None), true, Count("counted")),
            (response(Read, FAILED), true, Count("counted")),
            (response(Read, DENIED), true, Record(IntendedOutcome::Deny("forbidden".into()))),
            (response(Operation, None), true, Record(IntendedOutcome::Confirm)),
            (
                response(Operation, FAILED),
                true,
                Record(IntendedOutcome::Fail("hsm_unavailable".into())),
            ),
            (
                response(Operation, Some(&Error::Frozen)),
                false,
                Record(IntendedOutcome::Deny("frozen".into())),
            ),
            (response(Operation, Some(&degraded)), false, Count("audit_degraded")),
            (response(Change, None), false, Record(IntendedOutcome::Confirm)),
            (
                response(Change, FAILED),
                false,
                Record(IntendedOutcome::Reject("hsm_unavailable".into())),
            ),
            (dry_run(Some(&Error::DryRun)), false, Record(IntendedOutcome::Note("dry_run".into()))),
            (dry_run(DENIED), false, Record(IntendedOutcome::Note("forbidden".into()))),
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
            (response(Operation, FAILED), Error::OutcomeUnknown, Fail(Error::OutcomeUnknown)),
            (response(Change, FAILED), Error::OutcomeUnknown, Fail(NOT_LEADER)),
            (response(Change, None), NOT_LEADER, LeaveToGateway),
            (response(Change, None), Error::StorageFull, Count("unrecorded")),
            (response(Change, DENIED), Error::StorageFull, Count("forbidden")),
        ] {
            assert_eq!(response.fallback(failure), expected, "{response:?}");
        }
    }
}
