//! Detects clock skew by comparing each member's clock with the median.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use model_types::{NodeId, Time};

use crate::lock::lock;

/// A node with more clock skew than this should not lead, because expiry and scheduled actions
/// follow the leader's clock.
const MAX_SKEW_MS: u64 = 30_000;
/// At least three clock readings are needed. With two that disagree, it is impossible to tell which
/// is wrong.
const MIN_READINGS: usize = 3;

/// The members whose clocks were skewed at the last check. Clones share state.
#[derive(Clone, Debug, Default)]
pub(crate) struct SkewDetector(Arc<Mutex<BTreeSet<NodeId>>>);

impl SkewDetector {
    pub(crate) fn is_skewed(&self, node: NodeId) -> bool {
        lock(&self.0).contains(&node)
    }

    /// Compares simultaneous clock readings. Returns each skewed member's offset from the median in
    /// milliseconds, positive if ahead.
    pub(crate) fn compare(&self, readings: &BTreeMap<NodeId, Time>) -> BTreeMap<NodeId, i64> {
        let skewed = find_skewed(readings);
        *lock(&self.0) = skewed.keys().copied().collect();
        skewed
    }

    pub(crate) fn clear(&self) {
        lock(&self.0).clear();
    }
}

fn find_skewed(readings: &BTreeMap<NodeId, Time>) -> BTreeMap<NodeId, i64> {
    if readings.len() < MIN_READINGS {
        return BTreeMap::new();
    }
    let mut sorted: Vec<u64> = readings.values().map(|time| time.0).collect();
    sorted.sort_unstable();
    let median = sorted[(sorted.len() - 1) / 2];
    let ahead =
        readings.iter().map(|(node, time)| (*node, time.0.cast_signed() - median.cast_signed()));
    ahead.filter(|(_, ahead)| ahead.unsigned_abs() > MAX_SKEW_MS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_far_from_the_median_is_skewed() {
        for (readings, expected) in [
            (&[1_000_000, 1_000_900, 1_300_000][..], &[(3, 299_100)][..]),
            (&[700_000, 1_000_000, 1_000_900], &[(1, -300_000)]),
            (&[1_000_000, 1_000_900, 1_030_900], &[]),
            (&[1_000_000, 1_300_000], &[]),
            (&[1_000_000, 1_000_001, 1_300_000, 1_300_001], &[(3, 299_999), (4, 300_000)]),
        ] {
            let readings = (1..).map(NodeId).zip(readings.iter().copied().map(Time)).collect();
            let clocks = SkewDetector::default();
            let skewed = clocks.compare(&readings);
            let expected: BTreeMap<_, _> =
                expected.iter().map(|(node, ahead)| (NodeId(*node), *ahead)).collect();
            assert_eq!(skewed, expected);
            assert!(
                readings.keys().all(|node| clocks.is_skewed(*node) == skewed.contains_key(node))
            );
        }
    }
}
