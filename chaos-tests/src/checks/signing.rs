//! Checks that linked keys sign correctly, and that a failure of their token affects nothing else.

use std::ops::Range;

use super::{Check, CheckResult, Violation};
use crate::history::{History, Nanos};
use crate::report::{FaultRecord, LeaderChange};
use crate::scenario::fault::FaultKind;
use crate::units::count;

/// What the client of the linked keys has seen.
#[derive(Clone, Debug, Default)]
pub struct Signatures {
    /// The signatures that the key's public key verified.
    pub verified: usize,
    /// The requests that were rightly rejected, because their key was disabled.
    pub denied: usize,
    /// The start and end time of each successful request to the linked key that stays enabled.
    pub successes: Vec<Range<Nanos>>,
    violations: Vec<Violation>,
}

/// What the tool saw of the cluster.
#[derive(Clone, Copy, Debug)]
pub struct ClusterEvents<'a> {
    pub faults: &'a [FaultRecord],
    pub leaders: &'a [LeaderChange],
    /// The nodes with the indexes below this number share the token.
    pub token_holders: usize,
    /// The signatures that nodes without the token obtained from other members.
    pub relayed_signatures: u64,
}

impl Signatures {
    pub fn report(&mut self, message: String) {
        self.violations.push(message.into());
    }

    /// `history` has the requests for all other keys.
    pub fn check(mut self, history: &History, events: ClusterEvents<'_>) -> CheckResult {
        let mut other_requests = 0;
        for outage in isolated_outages(events.faults) {
            other_requests += self.check_other_keys(history, outage);
            self.check_leader(events.leaders, outage);
            if (0..events.token_holders).any(|node| !outage.nodes.contains(&node)) {
                self.check_signing_resumes(outage);
            }
        }
        let summary = format!(
            "{} signatures verified, {} relayed, {} denied after a revocation; {} requests for \
             other keys during outages",
            count(self.verified),
            events.relayed_signatures,
            count(self.denied),
            count(other_requests)
        );
        let lacks_evidence = events.relayed_signatures == 0
            || [self.verified, self.denied, other_requests].contains(&0);
        if self.violations.is_empty() && lacks_evidence {
            return CheckResult::inconclusive(Check::Signing, format!("only {summary}"));
        }
        CheckResult::new(Check::Signing, summary, self.violations)
    }

    /// Returns the number of requests that began during the outage.
    fn check_other_keys(&mut self, history: &History, outage: &FaultRecord) -> usize {
        let during = outage.started..outage.ended;
        let mut requests = 0;
        for operation in history.0.iter().filter(|operation| during.contains(&operation.called)) {
            requests += 1;
            // A retry on another node would hide a failure.
            if !operation.was_served() || operation.attempts > 1 {
                let message = format!(
                    "While the signing token failed, `{}` on another key gave `{}` in attempt {}.",
                    operation.action, operation.outcome, operation.attempts
                );
                self.violations.push(Violation { message, operations: vec![operation.clone()] });
            }
        }
        requests
    }

    fn check_leader(&mut self, leaders: &[LeaderChange], outage: &FaultRecord) {
        // A change to no leader may only mean that a poll was slow.
        let known = || leaders.iter().filter(|change| change.node.is_some());
        let before = known().rfind(|change| change.at < outage.started);
        let mut during =
            known().filter(|change| (outage.started..outage.ended).contains(&change.at));
        if before.is_some_and(|before| during.any(|change| change.node != before.node)) {
            self.report("While the signing token failed, the leader changed.".into());
        }
    }

    /// Signing may fail while the nodes notice the outage, so only its second half counts.
    fn check_signing_resumes(&mut self, outage: &FaultRecord) {
        let middle = outage.started.midpoint(outage.ended);
        if !self.successes.iter().any(|time| middle <= time.start && time.end <= outage.ended) {
            self.report("Signing did not resume, although a member had the token.".into());
        }
    }
}

/// Returns the outages of the token that no other fault overlaps.
fn isolated_outages(faults: &[FaultRecord]) -> impl Iterator<Item = &FaultRecord> {
    let injected = move || faults.iter().filter(|fault| fault.not_run.is_none());
    injected().filter(move |fault| {
        let overlapping =
            injected().filter(|other| other.started <= fault.ended && fault.started <= other.ended);
        fault.kind == FaultKind::SigningTokenOutage {}.name() && overlapping.count() == 1
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::Verdict::{self, Inconclusive, Passed};
    use crate::checks::examples::{history_of, rejected, used};
    use crate::history::Action;

    struct Run {
        signatures: Signatures,
        history: History,
        faults: Vec<FaultRecord>,
        leaders: Vec<LeaderChange>,
        relayed_signatures: u64,
    }

    fn fault(kind: FaultKind, during: Range<Nanos>) -> FaultRecord {
        FaultRecord {
            kind: kind.name().into(),
            category: kind.category(),
            description: kind.description(),
            nodes: vec![0],
            hit_leader: true,
            planned: during.start,
            started: during.start,
            ended: during.end,
            not_run: None,
            observations: Vec::new(),
        }
    }

    #[test]
    fn an_outage_may_only_delay_linked_keys() {
        type Case = (fn(&mut Run), Verdict);
        let cases: [Case; _] = [
            (|_| {}, Passed),
            (|run| run.signatures.report("a wrong signature".into()), Verdict::Violation),
            (|run| run.history.0[0].outcome = rejected("hsm_unavailable"), Verdict::Violation),
            (|run| run.history.0[0].attempts = 2, Verdict::Violation),
            (|run| run.leaders.push(LeaderChange { at: 15, node: Some(1) }), Verdict::Violation),
            (|run| run.leaders.push(LeaderChange { at: 15, node: None }), Passed),
            (|run| run.signatures.successes.truncate(1), Verdict::Violation),
            (
                |run| {
                    run.signatures.successes.clear();
                    run.faults[0].nodes = vec![0, 1, 2];
                },
                Passed,
            ),
            (
                |run| {
                    run.history.0[0].attempts = 2;
                    run.faults.push(fault(FaultKind::Pause {}, 12..14));
                },
                Inconclusive,
            ),
            (|run| run.relayed_signatures = 0, Inconclusive),
            (|run| run.signatures.verified = 0, Inconclusive),
            (|run| run.signatures.denied = 0, Inconclusive),
        ];
        for (number, (change, expected)) in cases.into_iter().enumerate() {
            let successes = vec![11..12, 16..17];
            let mut run = Run {
                signatures: Signatures {
                    verified: 2,
                    denied: 1,
                    successes,
                    violations: Vec::new(),
                },
                history: history_of(&[(12, 13, Action::Encrypt, used(1))]),
                faults: vec![fault(FaultKind::SigningTokenOutage {}, 10..20)],
                leaders: vec![LeaderChange { at: 0, node: Some(0) }],
                relayed_signatures: 1,
            };
            change(&mut run);
            let events = ClusterEvents {
                faults: &run.faults,
                leaders: &run.leaders,
                token_holders: 3,
                relayed_signatures: run.relayed_signatures,
            };
            assert_eq!(
                run.signatures.check(&run.history, events).verdict,
                expected,
                "case {number}"
            );
        }
    }
}
