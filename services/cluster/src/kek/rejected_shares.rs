//! Replaces a KEK whose copy for one member does not unwrap.
//!
//! Only the recipient can check a wrapped KEK, and no token can export the KEK to wrap it again. The
//! member therefore asks the leader for a new KEK.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use model_types::{Epoch, NodeId};

use crate::lock::lock;

/// A member that rejects more KEKs in a row probably has a faulty token. Further rotations would
/// not help it, and would never end.
const CONSECUTIVE_REPLACEMENTS_MAX: u32 = 2;

/// The last KEK that each member rejected, as reported to this leader. Clones share state.
#[derive(Clone, Debug, Default)]
pub(crate) struct RejectedShares(Arc<Mutex<BTreeMap<NodeId, Rejection>>>);

#[derive(Debug)]
struct Rejection {
    epoch: Epoch,
    /// How many consecutive epochs, ending with this one, the member has rejected.
    consecutive: u32,
}

impl RejectedShares {
    /// Records that a member cannot import the KEK of the latest epoch.
    pub(crate) fn record(&self, node: NodeId, latest: Epoch) {
        let mut rejections = lock(&self.0);
        let consecutive = match rejections.get(&node) {
            Some(last) if last.epoch >= latest => return,
            Some(last) if last.epoch.0 + 1 == latest.0 => last.consecutive + 1,
            Some(_) | None => 1,
        };
        rejections.insert(node, Rejection { epoch: latest, consecutive });
    }

    pub(crate) fn needs_replacement(&self, latest: Epoch) -> bool {
        lock(&self.0)
            .values()
            .any(|last| last.epoch == latest && last.consecutive <= CONSECUTIVE_REPLACEMENTS_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_member_causes_at_most_two_rotations_in_a_row() {
        let rejected = RejectedShares::default();
        assert!(!rejected.needs_replacement(Epoch(1)));
        for (epoch, is_replaced) in
            [(1, true), (1, true), (2, true), (3, false), (4, false), (6, true)]
        {
            rejected.record(NodeId(2), Epoch(epoch));
            assert_eq!(rejected.needs_replacement(Epoch(epoch)), is_replaced, "epoch {epoch}");
            assert!(!rejected.needs_replacement(Epoch(epoch + 1)));
        }
    }
}
