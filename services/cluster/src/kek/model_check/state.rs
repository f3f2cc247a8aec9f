//! One state of the modelled cluster, and how the product's decision functions see it.

use std::sync::Arc;

use model::{MembershipState, Voter};
use model_types::{Epoch, NodeId};

use super::replicated::{Replicated, kek};
use crate::kek::observed_state::{ObservedState, RaftProgress};
use crate::status::poller::{MemberSurvey, NodeView};
use crate::test_members::node_view;

/// Node ids start at 1, and must be below this number.
const NODES_MAX: usize = 8;

/// The state has no leader. Any running voter with an HSM may take the leader's next step, which
/// covers every election and every crash between two steps.
#[derive(Clone, Debug, Hash, PartialEq)]
pub(super) struct State {
    pub(super) replicated: Arc<Replicated>,
    pub(super) raft_voters: BitSet,
    pub(super) raft_learners: BitSet,
    pub(super) lost: BitSet,
    /// The epochs whose KEKs each node's HSM holds.
    pub(super) hsms: [BitSet; NODES_MAX],
    /// The epoch and recipients of a KEK that has been generated but not yet proposed.
    pub(super) generated: Option<(Epoch, BitSet)>,
    /// The positions of the scenario's events that have happened.
    pub(super) happened: BitSet,
}

impl State {
    /// Returns a cluster in which every member has its role in Raft and has imported the first KEK.
    pub(super) fn at_rest(replicated: &Arc<Replicated>) -> Self {
        let mut state = Self {
            replicated: Arc::clone(replicated),
            raft_voters: BitSet::default(),
            raft_learners: BitSet::default(),
            lost: BitSet::default(),
            hsms: [BitSet::default(); NODES_MAX],
            generated: None,
            happened: BitSet::default(),
        };
        for member in replicated.members() {
            state.raft_voters.set(member.node.0, member.has_vote());
            state.raft_learners.set(member.node.0, !member.has_vote());
            state.set_held(member.node, Epoch(1), member.role.holds_keks());
        }
        state
    }

    pub(super) fn hsm(&self, node: NodeId) -> BitSet {
        self.hsms[position(node)]
    }

    pub(super) fn holds(&self, node: NodeId, epoch: Epoch) -> bool {
        self.hsm(node).contains(epoch.0.into())
    }

    pub(super) fn set_held(&mut self, node: NodeId, epoch: Epoch, is_held: bool) {
        self.hsms[position(node)].set(epoch.0.into(), is_held);
    }

    /// Forgets the HSM of a node that will never act again, which merges equivalent states.
    pub(super) fn clear_hsm(&mut self, node: NodeId) {
        self.hsms[position(node)] = BitSet::default();
    }

    /// Whether the node receives the log. Peers reject a removed member at once.
    pub(super) fn is_running(&self, node: NodeId) -> bool {
        (self.raft_voters.contains(node.0) || self.raft_learners.contains(node.0))
            && !self.lost.contains(node.0)
            && self.replicated.member(node).standing != MembershipState::Removed
    }

    pub(super) fn running_voters(&self) -> impl Iterator<Item = NodeId> {
        self.raft_voters.nodes().filter(|node| self.is_running(*node))
    }

    pub(super) fn may_lead(&self, node: NodeId) -> bool {
        self.raft_voters.contains(node.0)
            && self.is_running(node)
            && !self.replicated.member(node).is_arbiter()
    }

    pub(super) fn is_quorum(&self, voters: usize) -> bool {
        voters > self.raft_voters.count() as usize / 2
    }

    /// Returns what `StateObserver` would report on this node, as the leader if it may lead.
    pub(super) fn observe(&self, me: NodeId) -> ObservedState {
        let shared = self.replicated.observed();
        let committed = shared.cluster.revision.0;
        let matched = |node: NodeId| {
            let index = match (self.lost.contains(node.0), self.raft_voters.contains(node.0)) {
                (false, _) => committed,
                // A lost voter looks caught up, as it does in an idle cluster.
                (true, true) => committed - 1,
                // It was added again after its loss, and has never responded.
                (true, false) => 0,
            };
            (node, index)
        };
        let held = shared.epochs.iter().filter(|epoch| self.holds(me, epoch.epoch));
        ObservedState {
            me,
            is_leader: self.may_lead(me),
            keks_in_slot: held.map(|epoch| kek(epoch.epoch)).collect(),
            raft: RaftProgress {
                voters: self.raft_voters.nodes().collect(),
                learners: self.raft_learners.nodes().collect(),
                joint: false,
                silent_learners: std::collections::BTreeSet::new(),
                matched: (self.raft_voters.nodes().chain(self.raft_learners.nodes()))
                    .map(matched)
                    .collect(),
                committed,
            },
            ..shared.clone()
        }
    }

    /// Returns what `StatusPoller::survey` would report.
    pub(super) fn survey(&self) -> MemberSurvey {
        let observed = self.replicated.observed();
        let active = observed.epoch(observed.cluster.active_epoch).expect("a KEK is active");
        let nodes: Vec<NodeView> = observed
            .verified_members()
            .map(|member| {
                let healthy = node_view(member);
                NodeView {
                    votes: self.raft_voters.contains(member.node.0),
                    acknowledged: active.acknowledged.contains(&member.node),
                    status: healthy.status.filter(|_| self.is_running(member.node)),
                    ..healthy
                }
            })
            .collect();
        let voter = |node| Voter {
            node,
            zone: None,
            is_healthy: nodes.iter().any(|view| view.node == node && view.is_dependable()),
        };
        let voter_sets = vec![self.raft_voters.nodes().map(voter).collect()];
        MemberSurvey { nodes, voter_sets }
    }
}

fn position(node: NodeId) -> usize {
    usize::try_from(node.0).expect("node ids are small")
}

/// A set of numbers below 32, which is quick to copy and hash in an unoptimized build.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
pub(super) struct BitSet(u32);

impl BitSet {
    pub(super) fn of_nodes(nodes: impl Iterator<Item = NodeId>) -> Self {
        Self(nodes.fold(0, |bits, node| bits | (1 << node.0)))
    }

    pub(super) fn contains(self, number: u64) -> bool {
        self.0 & (1 << number) != 0
    }

    pub(super) fn set(&mut self, number: u64, is_member: bool) {
        self.0 = (self.0 & !(1 << number)) | (u32::from(is_member) << number);
    }

    pub(super) fn count(self) -> u32 {
        self.0.count_ones()
    }

    pub(super) fn nodes(self) -> impl Iterator<Item = NodeId> {
        (1..NODES_MAX as u64).filter(move |node| self.contains(*node)).map(NodeId)
    }
}
