//! The pure function that decides a node's next KEK and membership steps.
//!
//! Bootstrap, joins, removals and rotation all use one procedure: wrap a new KEK to every verified
//! member, import it into their HSMs, rewrap all keys, and destroy the old KEK. Steps are ordered
//! by urgency. A failed step is retried later and does not block the others.

#[cfg(test)]
mod tests;

use model::{EpochState, MembershipState};
use model_types::{Epoch, MemberRole, NodeId};

use super::observed_state::ObservedState;

#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub(crate) enum ReconcileStep {
    // Steps that every node performs.
    ReportAddress,
    /// Import this node's copy of the KEK into its HSM slot, and report that to the leader.
    Accept(Epoch),
    Acknowledge(Epoch),
    /// Destroy the KEK in this node's HSM slot, and report that to the leader.
    Destroy(Epoch),
    // Steps that only the leader performs.
    HandOver,
    RemoveFromRaft(NodeId),
    SwitchFormat(u16),
    AddLearner(NodeId),
    MakeEpoch,
    Promote(NodeId),
    Rewrap(Epoch),
    Retire(Epoch),
    /// Rotate the keys inherited from the previous cluster after a restore or recovery.
    RotateInherited,
    /// Rotate the keys exposed by the loss of the given node's HSM.
    RotateExposed(NodeId),
}

/// Returns the pending steps, most urgent first.
pub(crate) fn next_steps(facts: &ObservedState) -> Vec<ReconcileStep> {
    let mut steps = own_steps(facts);
    if facts.is_leader {
        steps.extend(leader_steps(facts));
    }
    steps
}

fn own_steps(facts: &ObservedState) -> Vec<ReconcileStep> {
    let mut steps = Vec::new();
    if facts.moved {
        steps.push(ReconcileStep::ReportAddress);
    }
    for epoch in &facts.epochs {
        let held = facts.keks_in_slot.contains(&epoch.kek);
        let acknowledged = epoch.acknowledged.contains(&facts.me);
        match epoch.state {
            EpochState::Distributing | EpochState::Active | EpochState::Draining => {
                // Import a KEK only if the member that generated it has valid operator signatures.
                let offered = epoch.shares.contains_key(&facts.me)
                    && facts.statements.contains_key(&epoch.made_by);
                if offered && !held {
                    steps.push(ReconcileStep::Accept(epoch.epoch));
                } else if offered && !acknowledged {
                    steps.push(ReconcileStep::Acknowledge(epoch.epoch));
                }
            }
            EpochState::Retired | EpochState::Abandoned => {
                if held || (acknowledged && !epoch.forgotten.contains(&facts.me)) {
                    steps.push(ReconcileStep::Destroy(epoch.epoch));
                }
            }
        }
    }
    steps
}

fn leader_steps(facts: &ObservedState) -> Vec<ReconcileStep> {
    let mut steps = Vec::new();
    let in_raft =
        |node: &NodeId| facts.raft.voters.contains(node) || facts.raft.learners.contains(node);
    for member in facts.members.iter().filter(|member| in_raft(&member.node)) {
        if member.standing == MembershipState::Removed {
            let out = member.node == facts.me;
            steps.push(if out {
                ReconcileStep::HandOver
            } else {
                ReconcileStep::RemoveFromRaft(member.node)
            });
        }
    }
    steps.extend(facts.next_format().map(ReconcileStep::SwitchFormat));
    for member in facts.verified_members().filter(|member| !in_raft(&member.node)) {
        steps.push(ReconcileStep::AddLearner(member.node));
    }
    if facts.slot_healthy && facts.needs_epoch() {
        steps.push(ReconcileStep::MakeEpoch);
    }
    if !facts.raft.joint {
        steps.extend(
            facts
                .verified_members()
                .filter(|member| member.role == MemberRole::Voter && facts.may_vote(member.node))
                .map(|member| ReconcileStep::Promote(member.node)),
        );
    }
    for epoch in facts.epochs.iter().filter(|epoch| epoch.state == EpochState::Draining) {
        let under = facts.version_counts(epoch.epoch);
        if under.all == 0 {
            steps.push(ReconcileStep::Retire(epoch.epoch));
        } else if under.all > under.damaged && facts.slot_healthy && facts.can_rewrap(epoch) {
            steps.push(ReconcileStep::Rewrap(epoch.epoch));
        }
    }
    if facts.slot_healthy && facts.should_rotate_inherited_keys() {
        steps.push(ReconcileStep::RotateInherited);
    }
    if facts.slot_healthy && facts.holds_active() {
        let active = facts.cluster.active_epoch;
        let next = facts.exposures.iter().find(|exposure| {
            exposure.rotation.finished_at.is_none() && !exposure.epochs.contains(&active)
        });
        steps.extend(next.map(|exposure| ReconcileStep::RotateExposed(exposure.node)));
    }
    steps
}
