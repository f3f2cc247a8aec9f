//! Decides, without I/O, what to do after an attempt to reach the leader has failed.

use std::time::Duration;

use model_types::{NodeId, RequestKind};
use pipeline::Error;

/// Why an attempt to reach the leader failed.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum AttemptError {
    /// This node knows of no leader.
    NoLeader,
    /// The contacted node is not the leader and did not execute the request.
    NotLeader { leader: Option<NodeId> },
    /// The node was unreachable, so the request had no effect.
    NotSent,
    /// The request may have been executed.
    Unknown,
}

/// The retry state of one request that is trying to reach the leader.
#[derive(Debug)]
pub(crate) struct LeaderRetry {
    kind: RequestKind,
    /// The remaining time that the request may spend waiting for a leader.
    wait_budget: Duration,
    /// The node that took longest to reject an attempt, and how long to wait for its successor.
    slow_rejection: Option<(NodeId, Duration)>,
    /// An earlier attempt got no response and may have taken effect.
    is_outcome_unknown: bool,
    /// How many more times to retry without delay when a node replies that another node is the
    /// leader.
    hints_left: u8,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum RetryStep {
    Try(NodeId),
    /// Wait for this duration, or until the leader changes.
    Wait(Duration),
    /// Wait for at most this duration until another node than this one leads.
    AwaitSuccessor(NodeId, Duration),
    Fail(Error),
}

/// The pause before retrying when the presumed leader is unreachable or denies being leader.
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(20);
/// The maximum number of consecutive immediate retries after a node names another node as leader.
/// It prevents a busy loop when two nodes name each other.
const HINTS_MAX: u8 = 2;

impl LeaderRetry {
    pub(crate) fn new(kind: RequestKind, dry_run: bool, wait_budget: Duration) -> Self {
        // A dry run changes nothing, so it can be retried like a read.
        let kind = if dry_run { RequestKind::Read } else { kind };
        Self {
            kind,
            wait_budget,
            slow_rejection: None,
            is_outcome_unknown: false,
            hints_left: HINTS_MAX,
        }
    }

    /// Decides the next step after the attempt on node `tried` has failed.
    pub(crate) fn next(
        &mut self,
        tried: Option<NodeId>,
        failure: AttemptError,
        out_of_time: bool,
    ) -> RetryStep {
        if failure == AttemptError::Unknown {
            self.is_outcome_unknown = true;
            if self.kind == RequestKind::NonIdempotent {
                return self.fail();
            }
        }
        if out_of_time {
            return self.fail();
        }
        match failure {
            AttemptError::NotLeader { leader: Some(leader) }
                if tried != Some(leader) && self.hints_left > 0 =>
            {
                self.hints_left -= 1;
                RetryStep::Try(leader)
            }
            _ if self.wait_budget.is_zero() => match self.slow_rejection.take() {
                Some((node, wait)) => RetryStep::AwaitSuccessor(node, wait),
                None => self.fail(),
            },
            AttemptError::NoLeader => RetryStep::Wait(self.wait_budget),
            AttemptError::NotLeader { .. } | AttemptError::NotSent | AttemptError::Unknown => {
                self.hints_left = HINTS_MAX;
                RetryStep::Wait(self.wait_budget.min(RETRY_DELAY))
            }
        }
    }

    pub(crate) fn record_wait(&mut self, time: Duration) {
        self.wait_budget = self.wait_budget.saturating_sub(time);
    }

    /// Like [`Self::record_wait`], for an attempt that `node` rejected because it no longer leads. A
    /// busy leader may work on a request for long and then hand over, so up to `refund_max` of that
    /// time can still be spent waiting for its successor.
    pub(crate) fn record_rejection(&mut self, node: NodeId, time: Duration, refund_max: Duration) {
        self.record_wait(time);
        let wait = time.min(refund_max);
        if self.slow_rejection.is_none_or(|(_, longest)| wait > longest) {
            self.slow_rejection = Some((node, wait));
        }
    }

    /// Whether an attempt that got no response may have changed the state.
    pub(crate) fn may_have_happened(&self) -> bool {
        match self.kind {
            RequestKind::Change | RequestKind::NonIdempotent => self.is_outcome_unknown,
            RequestKind::Public
            | RequestKind::Local
            | RequestKind::Read
            | RequestKind::CryptoOperation => false,
        }
    }

    fn fail(&self) -> RetryStep {
        let is_outcome_unknown = self.may_have_happened();
        RetryStep::Fail(if is_outcome_unknown { Error::OutcomeUnknown } else { NO_LEADER })
    }
}

pub(crate) const NO_LEADER: Error = Error::NotLeader { leader: None };

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_step_depends_on_failure_and_request_kind() {
        use AttemptError::{NoLeader, NotLeader, NotSent, Unknown};
        const WAIT_BUDGET: Duration = Duration::from_secs(1);
        let one = NodeId(1);
        let two = NodeId(2);
        let hint = NotLeader { leader: Some(two) };
        let no_hint = NotLeader { leader: None };
        let own = NotLeader { leader: Some(one) };
        let table = [
            (
                "wait for any leader",
                RequestKind::Change,
                None,
                NoLeader,
                RetryStep::Wait(WAIT_BUDGET),
            ),
            ("follow a hint", RequestKind::Change, Some(one), hint, RetryStep::Try(two)),
            (
                "ignore a node's hint to itself",
                RequestKind::Change,
                Some(one),
                own,
                RetryStep::Wait(RETRY_DELAY),
            ),
            (
                "wait if no hint",
                RequestKind::CryptoOperation,
                Some(one),
                no_hint,
                RetryStep::Wait(RETRY_DELAY),
            ),
            (
                "retry if unsent",
                RequestKind::CryptoOperation,
                Some(one),
                NotSent,
                RetryStep::Wait(RETRY_DELAY),
            ),
            (
                "retry a change",
                RequestKind::Change,
                Some(one),
                Unknown,
                RetryStep::Wait(RETRY_DELAY),
            ),
            (
                "never repeat a non-idempotent request",
                RequestKind::NonIdempotent,
                Some(one),
                Unknown,
                RetryStep::Fail(Error::OutcomeUnknown),
            ),
            (
                "retry a non-idempotent request that was not sent",
                RequestKind::NonIdempotent,
                Some(one),
                NotSent,
                RetryStep::Wait(RETRY_DELAY),
            ),
        ];
        for (case, kind, tried, failure, expected) in table {
            let mut retry = LeaderRetry::new(kind, false, WAIT_BUDGET);
            assert_eq!(retry.next(tried, failure, false), expected, "{case}");
        }
    }

    #[test]
    fn the_final_error_reports_an_unknown_outcome() {
        let table = [
            (RequestKind::Change, false, false, NO_LEADER),
            (RequestKind::Change, true, false, Error::OutcomeUnknown),
            (RequestKind::Change, true, true, NO_LEADER),
            (RequestKind::NonIdempotent, false, false, NO_LEADER),
            (RequestKind::CryptoOperation, true, false, NO_LEADER),
            (RequestKind::Read, true, false, NO_LEADER),
        ];
        for (kind, is_outcome_unknown, dry_run, expected) in table {
            let mut retry = LeaderRetry::new(kind, dry_run, RETRY_DELAY);
            if is_outcome_unknown {
                retry.next(Some(NodeId(1)), AttemptError::Unknown, false);
            }
            retry.record_wait(RETRY_DELAY);
            let step = retry.next(None, AttemptError::NoLeader, false);
            assert_eq!(step, RetryStep::Fail(expected), "{kind:?} {is_outcome_unknown} {dry_run}");
            let mut retry = LeaderRetry::new(kind, dry_run, RETRY_DELAY);
            assert_eq!(retry.next(None, AttemptError::NoLeader, true), RetryStep::Fail(NO_LEADER));
        }
    }

    #[test]
    fn circular_leader_hints_cause_a_pause() {
        let mut retry = LeaderRetry::new(RequestKind::Read, false, Duration::from_secs(1));
        let one = NodeId(1);
        let two = NodeId(2);
        let at = |node| AttemptError::NotLeader { leader: Some(node) };
        assert_eq!(retry.next(Some(one), at(two), false), RetryStep::Try(two));
        assert_eq!(retry.next(Some(two), at(one), false), RetryStep::Try(one));
        assert_eq!(retry.next(Some(one), at(two), false), RetryStep::Wait(RETRY_DELAY));
    }

    #[test]
    fn a_hint_is_followed_after_the_wait_budget_is_spent() {
        let mut retry = LeaderRetry::new(RequestKind::Change, false, RETRY_DELAY);
        retry.record_wait(RETRY_DELAY);
        let hint = AttemptError::NotLeader { leader: Some(NodeId(2)) };
        assert_eq!(retry.next(Some(NodeId(1)), hint, false), RetryStep::Try(NodeId(2)));
        let no_hint = AttemptError::NotLeader { leader: None };
        assert_eq!(retry.next(Some(NodeId(2)), no_hint, false), RetryStep::Fail(NO_LEADER));
    }
}
