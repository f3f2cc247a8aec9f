//! The pure function that decides a node's next KEK and membership steps.
//!
//! Bootstrap, joins, removals and rotation all use one procedure: wrap a new KEK to every verified
//! member, import it into their HSMs, rewrap all keys, and destroy the old KEK. Steps are ordered
//! by urgency. A failed step is retried later and does not block the others.

#[cfg(test)]
mod tests;

use model::{EpochState, Standing};
use model_types::{Epoch, MemberRole, NodeId};

use super::observed_state::Facts;

#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub(crate) enum Step {
    // Steps that every node performs.
    Move,
    /// Import this node's copy of the KEK into its HSM slot, and report that to the leader.
    Accept(Epoch),
    Acknowledge(Epoch),
    /// Destroy the KEK in this node's HSM slot, and report that to the leader.
    Destroy(Epoch),
    // Steps that only the leader performs.
    HandOver,
    Dismiss(NodeId),
    SwitchFormat(u16),
    AddLearner(NodeId),
    MakeEpoch,
    Promote(NodeId),
    Rewrap(Epoch),
    Retire(Epoch),
    /// Rotate the keys inherited from the previous cluster after a restore or recovery.
    RotateSucceeded,
    /// Rotate the keys exposed by the loss of the given node's HSM.
    RotateExposed(NodeId),
}

/// Returns the pending steps, most urgent first.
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
                // Import a KEK only if the member that generated it has valid operator signatures.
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
