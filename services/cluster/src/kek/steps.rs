//! What a node is to do next in the ceremonies, decided from facts alone.
//!
//! There is one ceremony for everything: a new epoch of the KEK. Initialising, joining, removing and
//! rotating all end in "wrap a fresh KEK to every member that is believed, have the slots take it in,
//! move the blobs over, let the old one go". The steps are in the order of their urgency; a step that
//! failed is tried again later, and those after it are not kept waiting.

#[cfg(test)]
mod tests;

use model::{EpochState, Standing};
use model_types::{Epoch, MemberRole, NodeId};

use super::facts::Facts;

#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub(crate) enum Step {
    // Every node.
    Move,
    /// Take this node's share of the epoch into the slot, and say so.
    Accept(Epoch),
    Acknowledge(Epoch),
    /// Destroy the epoch's KEK in the slot, and say so.
    Destroy(Epoch),
    // The leader.
    HandOver,
    Dismiss(NodeId),
    SwitchFormat(u16),
    AddLearner(NodeId),
    MakeEpoch,
    Promote(NodeId),
    Rewrap(Epoch),
    Retire(Epoch),
    /// Give the keys of the cluster that was succeeded versions of this one.
    RotateSucceeded,
    /// Give the keys that the lost slot of a node could open new versions.
    RotateExposed(NodeId),
}

/// What is to be done, the most urgent first.
pub(crate) fn next_steps(facts: &Facts) -> Vec<Step> {
    let mut steps = own_steps(facts);
    if facts.leads {
        steps.extend(leader_steps(facts));
    }
    steps
}

fn own_steps(facts: &Facts) -> Vec<Step> {
    let mut steps = Vec::new();
    if facts.moved {
        steps.push(Step::Move);
    }
    for epoch in &facts.epochs {
        let held = facts.held.contains(&epoch.kek);
        let acknowledged = epoch.acknowledged.contains(&facts.me);
        match epoch.state {
            EpochState::Distributing | EpochState::Active | EpochState::Draining => {
                // A KEK is taken only from those that the operators signed for.
                let offered = epoch.shares.contains_key(&facts.me)
                    && facts.statements.contains_key(&epoch.made_by);
                if offered && !held {
                    steps.push(Step::Accept(epoch.epoch));
                } else if offered && !acknowledged {
                    steps.push(Step::Acknowledge(epoch.epoch));
                }
            }
            EpochState::Retired | EpochState::Abandoned => {
                if held || (acknowledged && !epoch.forgotten.contains(&facts.me)) {
                    steps.push(Step::Destroy(epoch.epoch));
                }
            }
        }
    }
    steps
}

fn leader_steps(facts: &Facts) -> Vec<Step> {
    let mut steps = Vec::new();
    let in_raft =
        |node: &NodeId| facts.raft.voters.contains(node) || facts.raft.learners.contains(node);
    for member in facts.members.iter().filter(|member| in_raft(&member.node)) {
        if member.standing == Standing::Removed {
            let out = member.node == facts.me;
            steps.push(if out { Step::HandOver } else { Step::Dismiss(member.node) });
        }
    }
    steps.extend(facts.next_format().map(Step::SwitchFormat));
    for member in facts.believed().filter(|member| !in_raft(&member.node)) {
        steps.push(Step::AddLearner(member.node));
    }
    if facts.slot_healthy && facts.needs_epoch() {
        steps.push(Step::MakeEpoch);
    }
    if !facts.raft.joint {
        steps.extend(
            facts
                .believed()
                .filter(|member| member.role == MemberRole::Voter && facts.may_vote(member.node))
                .map(|member| Step::Promote(member.node)),
        );
    }
    for epoch in facts.epochs.iter().filter(|epoch| epoch.state == EpochState::Draining) {
        let under = facts.under(epoch.epoch);
        if under.all == 0 {
            steps.push(Step::Retire(epoch.epoch));
        } else if under.all > under.damaged && facts.slot_healthy && facts.opens(epoch) {
            steps.push(Step::Rewrap(epoch.epoch));
        }
    }
    if facts.slot_healthy && facts.rotates() {
        steps.push(Step::RotateSucceeded);
    }
    if facts.slot_healthy && facts.holds_active() {
        let active = facts.cluster.active_epoch;
        let next = facts.exposures.iter().find(|exposure| {
            exposure.rotation.finished_at.is_none() && !exposure.epochs.contains(&active)
        });
        steps.extend(next.map(|exposure| Step::RotateExposed(exposure.node)));
    }
    steps
}
