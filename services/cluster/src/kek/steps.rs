//! The pure function that decides a node's next KEK and membership steps.
//!
//! Bootstrap, joins, removals and rotation all use one procedure: wrap a new KEK to every verified
//! member, import it into their HSMs, rewrap all keys, and destroy the old KEK. Steps are ordered
//! by urgency. A failed step is retried later and does not block the others.

#[cfg(test)]
mod tests;

use model::{EpochState, MembershipState};
use model_types::{Epoch, NodeId};

use super::observed_state::ObservedState;

#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub(crate) enum ReconcileStep {
    // Any node may perform the steps from here to `Destroy`.
    ReportAddress,
    /// Import this node's copy of the KEK into its HSM slot, and report that to the leader.
    Accept(Epoch),
    Acknowledge(Epoch),
    /// Destroy the KEK in this node's HSM slot, and report that to the leader.
    Destroy(Epoch),
    // Only the leader performs the steps from here on.
    HandOver,
    RemoveFromRaft(NodeId),
    AddLearner(NodeId),
    MakeEpoch,
    Promote(NodeId),
    Demote(NodeId),
    Rewrap(Epoch),
    Retire(Epoch),
    /// Rotate the keys inherited from the previous cluster after a restore or recovery.
    RotateInherited,
    /// Rotate the keys that the given node's lost HSM could unwrap.
    RotateExposed(NodeId),
}

/// Returns the KEK and membership actions that this node should perform now, most urgent first.
pub(crate) fn next_steps(observed: &ObservedState) -> Vec<ReconcileStep> {
    let mut steps = own_steps(observed);
    if observed.is_leader {
        steps.extend(leader_steps(observed));
    }
    steps
}

fn own_steps(observed: &ObservedState) -> Vec<ReconcileStep> {
    let mut steps = Vec::new();
    if observed.moved {
        steps.push(ReconcileStep::ReportAddress);
    }
    for epoch in &observed.epochs {
        let is_present = observed.keks_in_slot.contains(&epoch.kek);
        let acknowledged = epoch.acknowledged.contains(&observed.me);
        match epoch.state {
            EpochState::Distributing | EpochState::Active | EpochState::Draining => {
                // Import a KEK only if the member that generated it has valid operator signatures.
                let offered = epoch.shares.contains_key(&observed.me)
                    && observed.statements.contains_key(&epoch.made_by);
                if offered && !is_present {
                    steps.push(ReconcileStep::Accept(epoch.epoch));
                } else if offered
                    && (!acknowledged || (observed.is_leader && observed.is_activation_due(epoch)))
                {
                    steps.push(ReconcileStep::Acknowledge(epoch.epoch));
                }
            }
            EpochState::Retired | EpochState::Abandoned => {
                if is_present || (acknowledged && !epoch.forgotten.contains(&observed.me)) {
                    steps.push(ReconcileStep::Destroy(epoch.epoch));
                }
            }
        }
    }
    steps
}

fn leader_steps(observed: &ObservedState) -> Vec<ReconcileStep> {
    let mut steps = Vec::new();
    let in_raft = |node: &NodeId| {
        observed.raft.voters.contains(node) || observed.raft.learners.contains(node)
    };
    for member in observed.members.iter().filter(|member| in_raft(&member.node)) {
        if member.standing == MembershipState::Removed {
            let is_self = member.node == observed.me;
            steps.push(if is_self {
                ReconcileStep::HandOver
            } else {
                ReconcileStep::RemoveFromRaft(member.node)
            });
        }
    }
    for member in observed.verified_members().filter(|member| !in_raft(&member.node)) {
        steps.push(ReconcileStep::AddLearner(member.node));
    }
    if observed.slot_healthy && observed.needs_epoch() {
        steps.push(ReconcileStep::MakeEpoch);
    }
    if !observed.raft.joint {
        for member in observed.verified_members() {
            let node = member.node;
            if member.has_vote() && observed.may_vote(member) {
                steps.push(ReconcileStep::Promote(node));
            }
            // A demoted leader is unfit, so it hands over and leaves this step to its successor.
            if member.is_standby()
                && observed.raft.voters.contains(&node)
                && node != observed.me
                && observed.has_quorum_without(node)
            {
                steps.push(ReconcileStep::Demote(node));
            }
        }
    }
    for epoch in observed.epochs.iter().filter(|epoch| epoch.state == EpochState::Draining) {
        let counts = observed.version_counts(epoch.epoch);
        if counts.all == 0 {
            steps.push(ReconcileStep::Retire(epoch.epoch));
        } else if counts.all > counts.damaged && observed.slot_healthy && observed.can_rewrap(epoch)
        {
            steps.push(ReconcileStep::Rewrap(epoch.epoch));
        }
    }
    if observed.slot_healthy && observed.should_rotate_inherited_keys() {
        steps.push(ReconcileStep::RotateInherited);
    }
    if observed.slot_healthy && observed.holds_active() {
        let active = observed.cluster.active_epoch;
        let next = observed.exposures.iter().find(|exposure| {
            exposure.rotation.finished_at.is_none() && !exposure.epochs.contains(&active)
        });
        steps.extend(next.map(|exposure| ReconcileStep::RotateExposed(exposure.node)));
    }
    steps
}
