//! The view of the cluster from which a background loop decides its next KEK or membership change,
//! and the checks that it makes on that view.

use std::collections::{BTreeMap, BTreeSet};

use model::{
    Cluster, EpochState, Exposure, KekEpoch, KekPolicy, Member, MembershipState, Succession,
    WrapCounts,
};
use model_types::{Epoch, KekId, KitId, NodeId, Span, Time};
use trust::{KitStatement, MemberStatement};

use super::pending::PendingEpoch;
use crate::status::lag::is_caught_up;

/// A point-in-time view of the replicated state, this node's HSM slot and Raft.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the observations are independent of each other")]
pub(crate) struct ObservedState {
    pub(crate) me: NodeId,
    pub(crate) is_leader: bool,
    pub(crate) slot_healthy: bool,
    pub(crate) cluster: Cluster,
    pub(crate) epochs: Vec<KekEpoch>,
    /// The number of key versions still wrapped under each outgoing KEK epoch.
    pub(crate) version_counts: BTreeMap<Epoch, VersionCounts>,
    pub(crate) members: Vec<Member>,
    /// Each member's name and public keys, as signed by the operators who admitted it. Includes
    /// removed members. A member whose signatures do not verify is absent here and is not trusted.
    pub(crate) statements: BTreeMap<NodeId, MemberStatement>,
    /// The KEKs in this node's HSM slot.
    pub(crate) keks_in_slot: BTreeSet<KekId>,
    /// Whether this node's addresses or zone differ from its member record.
    pub(crate) moved: bool,
    pub(crate) raft: RaftProgress,
    /// All registered recovery kits, including those whose signatures do not verify.
    pub(crate) kits: BTreeSet<KitId>,
    pub(crate) verified_kits: BTreeMap<KitId, KitStatement>,
    /// The recovery kits that the latest KEK is wrapped to.
    pub(crate) escrowed: BTreeSet<KitId>,
    /// Whether a member has asked for a new KEK, because its copy of the latest one does not unwrap.
    pub(crate) is_latest_rejected: bool,
    /// Set if this cluster was restored or recovered from an earlier cluster.
    pub(crate) succession: Option<Succession>,
    pub(crate) policy: KekPolicy,
    /// The number of wrap operations performed with the active KEK.
    pub(crate) wraps: WrapCounts,
    /// The cluster's replicated clock, which advances with the timestamps of committed Raft
    /// entries.
    pub(crate) now: Time,
    /// The HSMs that were reported lost.
    pub(crate) exposures: Vec<Exposure>,
}

/// Why an automatic KEK rotation is due.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum RotationReason {
    Age,
    Wraps,
}

/// The number of key versions wrapped under one KEK epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct VersionCounts {
    pub(crate) all: u64,
    /// The number of key versions that fail to unwrap, and so cannot be rewrapped under a new KEK.
    pub(crate) damaged: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct RaftProgress {
    pub(crate) voters: BTreeSet<NodeId>,
    pub(crate) learners: BTreeSet<NodeId>,
    pub(crate) joint: bool,
    pub(crate) matched: BTreeMap<NodeId, u64>,
    /// The learners that have not responded lately. On an idle cluster, they still look caught up.
    pub(crate) silent_learners: BTreeSet<NodeId>,
    pub(crate) committed: u64,
}

impl ObservedState {
    /// Returns the current members that have valid operator signatures.
    pub(crate) fn verified_members(&self) -> impl Iterator<Item = &Member> {
        self.members
            .iter()
            .filter(|member| member.standing != MembershipState::Removed)
            .filter(|member| self.statements.contains_key(&member.node))
    }

    /// Returns the members that must receive a new KEK, each with the public key to encrypt its
    /// copy to.
    pub(crate) fn recipients(&self) -> Vec<(NodeId, Vec<u8>)> {
        self.verified_members()
            .filter_map(|member| self.statements.get(&member.node))
            .filter(|statement| !statement.is_arbiter())
            .map(|statement| (statement.node, statement.enrolment.clone()))
            .collect()
    }

    /// Returns whether a new KEK is needed: members or recovery kits have changed, or the latest
    /// KEK is in a lost HSM, predates a restore or recovery, was rejected by a member, or is due for
    /// rotation.
    pub(crate) fn needs_epoch(&self) -> bool {
        let Some(latest) = self.epoch(self.cluster.latest_epoch) else { return false };
        // After a restore or recovery, replace any KEK that the previous cluster's HSMs also held.
        let succession = self.succession.as_ref();
        let is_inherited = succession.is_some_and(|before| latest.epoch <= before.latest_epoch);
        let has_new_member = self
            .verified_members()
            .any(|member| member.role.holds_keks() && !latest.shares.contains_key(&member.node));
        let has_removed_member = self.members.iter().any(|member| {
            member.standing == MembershipState::Removed && latest.shares.contains_key(&member.node)
        });
        let has_new_kit = self.verified_kits.keys().any(|kit| !self.escrowed.contains(kit));
        let has_removed_kit = self.escrowed.iter().any(|kit| !self.kits.contains(kit));
        // A KEK that was in a lost HSM is compromised.
        let exposed = self.exposures.iter().any(|lost| lost.epochs.contains(&latest.epoch));
        let due = self.rotation_due().is_some();
        is_inherited
            || has_new_member
            || has_removed_member
            || has_new_kit
            || has_removed_kit
            || exposed
            || self.is_latest_rejected
            || due
    }

    /// Returns a reason to rotate the active KEK if it is too old or has performed too many wraps,
    /// and the previous rotation has finished.
    ///
    /// A rotation rewraps every stored key, which counts as wraps of the new KEK. The wrap limit is
    /// therefore raised to at least twice the number of rewrapped keys, or each rotation could
    /// trigger the next.
    pub(crate) fn rotation_due(&self) -> Option<RotationReason> {
        let active = self.epoch(self.cluster.active_epoch)?;
        let latest = self.cluster.latest_epoch == active.epoch;
        let is_rewrapping = self.epochs.iter().any(|epoch| {
            let counts = self.version_counts(epoch.epoch);
            epoch.state == EpochState::Draining && counts.all > counts.damaged
        });
        if !latest || is_rewrapping {
            return None;
        }
        let KekPolicy { rotation_period, wraps_max, .. } = self.policy;
        let age = self.now.0.saturating_sub(active.made_at.0);
        if rotation_period > Span(0) && age >= rotation_period.0 {
            return Some(RotationReason::Age);
        }
        let WrapCounts { all, moved } = self.wraps;
        (all >= wraps_max.max(moved.saturating_mul(2))).then_some(RotationReason::Wraps)
    }

    /// Returns whether keys inherited through a restore or recovery still need rotating, and this
    /// node's HSM has the new KEK to do it.
    pub(crate) fn should_rotate_inherited_keys(&self) -> bool {
        let unfinished = self.succession.as_ref().filter(|s| s.rotation.finished_at.is_none());
        unfinished.is_some_and(|before| self.cluster.active_epoch > before.latest_epoch)
            && self.holds_active()
    }

    /// Returns whether a learner can be promoted: it has caught up and has imported every KEK that
    /// a leader needs. An arbiter needs none.
    pub(crate) fn may_vote(&self, member: &Member) -> bool {
        let node = member.node;
        // A learner that has never responded would look caught up with a short log.
        let matched = self.raft.matched.get(&node).filter(|matched| **matched > 0);
        self.raft.learners.contains(&node)
            && !self.raft.voters.contains(&node)
            && !self.raft.silent_learners.contains(&node)
            && matched.is_some_and(|matched| is_caught_up(*matched, self.raft.committed))
            && (!member.role.holds_keks()
                || self.required_epochs().all(|epoch| epoch.acknowledged.contains(&node)))
    }

    /// Returns whether the Raft voters other than `node` have a working majority. Without one,
    /// taking its vote would stop the cluster for good.
    ///
    /// A voter counts if it has the last change to the members. Being caught up is not enough,
    /// because a stopped node looks caught up while the cluster is idle.
    pub(crate) fn has_quorum_without(&self, node: NodeId) -> bool {
        let has_last_change = |voter: NodeId| {
            self.raft.matched.get(&voter).is_some_and(|index| *index >= self.cluster.revision.0)
        };
        let others = || self.raft.voters.iter().copied().filter(|voter| *voter != node);
        let working = others()
            .filter(|voter| self.verified_members().any(|member| member.node == *voter))
            .filter(|voter| *voter == self.me || has_last_change(*voter));
        working.count() > others().count() / 2
    }

    /// Whether a KEK is still being distributed although a majority of the voters holds it. That
    /// happens when the voters change after the last acknowledgement.
    pub(crate) fn is_activation_due(&self, epoch: &KekEpoch) -> bool {
        PendingEpoch::new(epoch, &self.members)
            .is_some_and(|pending| pending.holders >= pending.needed)
    }

    /// Returns the KEK epochs that a leader must hold: the active one, and older ones that still
    /// wrap keys.
    pub(crate) fn required_epochs(&self) -> impl Iterator<Item = &KekEpoch> {
        self.epochs.iter().filter(|epoch| {
            let counts = self.version_counts(epoch.epoch);
            epoch.epoch == self.cluster.active_epoch
                || (epoch.state == EpochState::Draining && counts.all > counts.damaged)
        })
    }

    /// Returns whether this node's HSM slot has every KEK that a leader needs.
    pub(crate) fn holds_required_keks(&self) -> bool {
        self.required_epochs().all(|epoch| self.keks_in_slot.contains(&epoch.kek))
    }

    pub(crate) fn holds_active(&self) -> bool {
        self.epoch(self.cluster.active_epoch)
            .is_some_and(|epoch| self.keks_in_slot.contains(&epoch.kek))
    }

    /// Returns whether the HSM slot holds both this KEK and the active one, as rewrapping requires.
    pub(crate) fn can_rewrap(&self, epoch: &KekEpoch) -> bool {
        self.keks_in_slot.contains(&epoch.kek) && self.holds_active()
    }

    pub(crate) fn epoch(&self, epoch: Epoch) -> Option<&KekEpoch> {
        self.epochs.iter().find(|is_inherited| is_inherited.epoch == epoch)
    }

    pub(crate) fn version_counts(&self, epoch: Epoch) -> VersionCounts {
        self.version_counts.get(&epoch).copied().unwrap_or_default()
    }
}
