//! Checks that nodes which applied the same Raft log entries report the same state digest.

use std::collections::BTreeMap;

use wire::ClusterStatus;

use super::{Check, CheckResult};
use crate::units;

/// What the nodes have reported about their state.
#[derive(Debug, Default)]
pub struct DigestLog {
    /// The digests by log index and node name.
    digests: BTreeMap<u64, BTreeMap<String, String>>,
    /// The warnings of the cluster's own comparison, by node name.
    warnings: BTreeMap<String, String>,
}

impl DigestLog {
    pub fn add_status(&mut self, status: &ClusterStatus) {
        for node in &status.nodes {
            if let Some(digest) = &node.state_digest {
                self.add(digest.index, &node.name, &digest.value);
            }
            let warnings = node.warnings.iter().filter(|line| line.starts_with("`state.digest`"));
            self.warnings.extend(warnings.map(|line| (node.name.clone(), line.clone())));
        }
    }

    fn add(&mut self, index: u64, node: &str, digest: &str) {
        self.digests.entry(index).or_default().insert(node.to_owned(), digest.to_owned());
    }

    /// Whether all `nodes` have reported a digest for the newest index that any node has reported.
    pub fn has_converged(&self, nodes: usize) -> bool {
        self.digests.last_key_value().is_some_and(|(_, digests)| digests.len() == nodes)
    }

    pub fn check(&self, nodes: usize) -> CheckResult {
        if nodes == 1 {
            return CheckResult::not_applicable(Check::Digests, "there is only one node".into());
        }
        let compared = self.digests.iter().filter(|(_, digests)| digests.len() > 1);
        let violations: Vec<_> = compared
            .clone()
            .filter(|(_, digests)| digests.values().min() != digests.values().max())
            .map(|(index, digests)| {
                format!("the states differ at log index {index}: {digests:?}").into()
            })
            .chain(self.warnings.iter().map(|(node, line)| format!("{node}: {line}").into()))
            .collect();
        if violations.is_empty() && !self.has_converged(nodes) {
            let reason = "the nodes did not reach the same log index at the end";
            return CheckResult::inconclusive(Check::Digests, reason.into());
        }
        let positions = units::count_of(compared.count(), "log position");
        CheckResult::new(Check::Digests, format!("digests compared at {positions}"), violations)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::Verdict;

    #[test]
    fn digests_must_be_equal_and_cover_the_last_index() {
        let mut log = DigestLog::default();
        for (index, node, digest, verdict) in [
            (5, "n1", "a", Verdict::Inconclusive),
            (5, "n2", "a", Verdict::Passed),
            (9, "n1", "b", Verdict::Inconclusive),
            (9, "n2", "c", Verdict::Violation),
            (12, "n1", "d", Verdict::Violation),
        ] {
            log.add(index, node, digest);
            assert_eq!(log.check(2).verdict, verdict, "{index} {node}");
        }
    }
}
