//! What to do after a failed attempt: a plain function of what is known.

use std::time::Duration;

use model_types::NodeId;
use pipeline::Error;

use crate::node::Kind;
use crate::older::Failed;

/// Looks for a leader on behalf of one request.
#[derive(Debug)]
pub(crate) struct Search {
    kind: Kind,
    /// What may still be waited, in all.
    patience: Duration,
    /// An attempt may have been carried out.
    unknown: bool,
    /// How many times a node may still be believed about who leads before waiting.
    hints: u8,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Step {
    Try(NodeId),
    /// At most so long, or until the leader is another.
    Wait(Duration),
    GiveUp(Error),
}

/// Between attempts at a leader that is believed to lead and does not answer as one.
pub(crate) const TICK: Duration = Duration::from_millis(20);
/// More than two nodes pointing at one another know nothing.
const HINTS: u8 = 2;

impl Search {
    pub(crate) fn new(kind: Kind, dry_run: bool, patience: Duration) -> Self {
        // What does nothing may be repeated like a read.
        let kind = if dry_run { Kind::Read } else { kind };
        Self { kind, patience, unknown: false, hints: HINTS }
    }

    /// What to do after a failed attempt at `tried`.
    pub(crate) fn next(
        &mut self,
        tried: Option<NodeId>,
        failed: Failed,
        out_of_time: bool,
    ) -> Step {
        if failed == Failed::Unknown {
            self.unknown = true;
            if self.kind == Kind::Once {
                return self.give_up();
            }
        }
        if out_of_time {
            return self.give_up();
        }
        match failed {
            Failed::NotLeader { leader: Some(leader) }
                if tried != Some(leader) && self.hints > 0 =>
            {
                self.hints -= 1;
                Step::Try(leader)
            }
            _ if self.patience.is_zero() => self.give_up(),
            Failed::NoLeader => Step::Wait(self.patience),
            Failed::NotLeader { .. } | Failed::NotSent | Failed::Unknown => {
                self.hints = HINTS;
                Step::Wait(self.patience.min(TICK))
            }
        }
    }

    pub(crate) fn waited(&mut self, time: Duration) {
        self.patience = self.patience.saturating_sub(time);
    }

    /// Whether an attempt was lost that may have left something behind.
    pub(crate) fn may_have_happened(&self) -> bool {
        match self.kind {
            Kind::Change | Kind::Once => self.unknown,
            Kind::Node | Kind::Here | Kind::Read | Kind::Use => false,
        }
    }

    fn give_up(&self) -> Step {
        let unknown = self.may_have_happened();
        Step::GiveUp(if unknown { Error::OutcomeUnknown } else { NO_LEADER })
    }
}

pub(crate) const NO_LEADER: Error = Error::NotLeader { leader: None };

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_failed_attempt() {
        use Failed::{NoLeader, NotLeader, NotSent, Unknown};
        const PATIENCE: Duration = Duration::from_secs(1);
        let (one, two) = (NodeId(1), NodeId(2));
        let hint = NotLeader { leader: Some(two) };
        let nobody = NotLeader { leader: None };
        let own = NotLeader { leader: Some(one) };
        let table = [
            ("wait for any leader", Kind::Change, None, NoLeader, Step::Wait(PATIENCE)),
            ("believe a hint", Kind::Change, Some(one), hint, Step::Try(two)),
            ("but not of itself", Kind::Change, Some(one), own, Step::Wait(TICK)),
            ("nor of nobody", Kind::Use, Some(one), nobody, Step::Wait(TICK)),
            ("look again", Kind::Use, Some(one), NotSent, Step::Wait(TICK)),
            ("repeat a change", Kind::Change, Some(one), Unknown, Step::Wait(TICK)),
            (
                "not what would happen twice",
                Kind::Once,
                Some(one),
                Unknown,
                Step::GiveUp(Error::OutcomeUnknown),
            ),
            ("unless it did not happen", Kind::Once, Some(one), NotSent, Step::Wait(TICK)),
        ];
        for (case, kind, tried, failed, expected) in table {
            let mut search = Search::new(kind, false, PATIENCE);
            assert_eq!(search.next(tried, failed, false), expected, "{case}");
        }
    }

    #[test]
    fn giving_up_says_whether_it_may_have_happened() {
        let table = [
            (Kind::Change, false, false, NO_LEADER),
            (Kind::Change, true, false, Error::OutcomeUnknown),
            (Kind::Change, true, true, NO_LEADER),
            (Kind::Once, false, false, NO_LEADER),
            (Kind::Use, true, false, NO_LEADER),
            (Kind::Read, true, false, NO_LEADER),
        ];
        for (kind, unknown, dry_run, expected) in table {
            let mut search = Search::new(kind, dry_run, TICK);
            if unknown {
                search.next(Some(NodeId(1)), Failed::Unknown, false);
            }
            search.waited(TICK);
            let step = search.next(None, Failed::NoLeader, false);
            assert_eq!(step, Step::GiveUp(expected), "{kind:?} {unknown} {dry_run}");
            let mut search = Search::new(kind, dry_run, TICK);
            assert_eq!(search.next(None, Failed::NoLeader, true), Step::GiveUp(NO_LEADER));
        }
    }

    #[test]
    fn nodes_that_point_at_one_another_are_believed_only_so_long() {
        let mut search = Search::new(Kind::Read, false, Duration::from_secs(1));
        let (one, two) = (NodeId(1), NodeId(2));
        let at = |node| Failed::NotLeader { leader: Some(node) };
        assert_eq!(search.next(Some(one), at(two), false), Step::Try(two));
        assert_eq!(search.next(Some(two), at(one), false), Step::Try(one));
        assert_eq!(search.next(Some(one), at(two), false), Step::Wait(TICK));
    }

    #[test]
    fn a_hint_is_followed_even_when_patience_is_at_its_end() {
        let mut search = Search::new(Kind::Change, false, TICK);
        search.waited(TICK);
        let hint = Failed::NotLeader { leader: Some(NodeId(2)) };
        assert_eq!(search.next(Some(NodeId(1)), hint, false), Step::Try(NodeId(2)));
        let nobody = Failed::NotLeader { leader: None };
        assert_eq!(search.next(Some(NodeId(2)), nobody, false), Step::GiveUp(NO_LEADER));
    }
}
