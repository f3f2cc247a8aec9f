//! Reports how far a new KEK is from becoming active.

use model::{EpochState, KekEpoch, Member};
use model_types::{Epoch, NodeId};
use serde::{Deserialize, Serialize};

/// A KEK epoch that becomes active once a majority of all voters holds it.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PendingEpoch {
    pub epoch: Epoch,
    /// The number of voters that hold the KEK, out of `needed`.
    pub holders: usize,
    pub needed: usize,
    /// The voters that could still import the KEK. An arbiter is never among them.
    pub waits_for: Vec<NodeId>,
}

impl PendingEpoch {
    /// Returns `None` unless the epoch is being distributed.
    pub(crate) fn new(epoch: &KekEpoch, members: &[Member]) -> Option<Self> {
        let voters = || members.iter().filter(|member| member.has_vote());
        let (holders, waits_for): (Vec<NodeId>, Vec<NodeId>) = voters()
            .filter(|member| member.role.holds_keks())
            .map(|member| member.node)
            .partition(|node| epoch.acknowledged.contains(node));
        (epoch.state == EpochState::Distributing).then(|| Self {
            epoch: epoch.epoch,
            holders: holders.len(),
            needed: voters().count() / 2 + 1,
            waits_for,
        })
    }
}
